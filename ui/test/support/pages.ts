/** All pages, each with a text that appears when it has loaded. */
export const PAGES: { name: string; path: string; shows: string }[] = [
  { name: "overview", path: "/", shows: "By name" },
  { name: "list", path: "/hubs/default/orchestrations", shows: "order-48213" },
  { name: "causes", path: "/hubs/default/orchestrations?group=cause", shows: "402 Payment Required" },
  { name: "attention", path: "/hubs/default/orchestrations?q=attention:any", shows: "1 needs attention" },
  {
    name: "compare",
    path: "/hubs/default/compare?a=charge-48199&b=order-48213",
    shows: "only in the second",
  },
  { name: "instance", path: "/hubs/default/orchestrations/order-48213", shows: "ReserveStock" },
  { name: "instance-stuck", path: "/hubs/default/orchestrations/invoices-2026-11", shows: "but none accepts it" },
  { name: "instance-failed", path: "/hubs/default/orchestrations/charge-48199?event=7", shows: "PaymentDeclinedError" },
  { name: "instance-cause", path: "/hubs/default/orchestrations/charge-48199", shows: "402 Payment Required" },
  { name: "history", path: "/hubs/default/orchestrations/order-48213?tab=history", shows: "Activity scheduled" },
  { name: "children", path: "/hubs/default/orchestrations/order-48213?tab=children", shows: "FraudCheck" },
  { name: "entities", path: "/hubs/default/entities", shows: "nordlicht-bikes" },
  { name: "entity", path: "/hubs/default/entities/%40customer%40nordlicht-bikes", shows: "Locked by" },
  { name: "schedules", path: "/hubs/default/schedules", shows: "nightly-report" },
  { name: "schedule", path: "/hubs/default/schedules/weekday-sales", shows: "2 runs in total" },
  { name: "queues", path: "/hubs/default/queues", shows: "payments" },
  { name: "queue", path: "/hubs/default/queues/imports", shows: "acme" },
  { name: "workers", path: "/hubs/default/workers", shows: "platform-7f9c" },
  { name: "batches", path: "/hubs/default/batches", shows: "2 skipped" },
  { name: "batch", path: "/hubs/default/batches/b1", shows: "How they ended" },
  { name: "hubs", path: "/hubs", shows: "Ended instances are deleted" },
  { name: "cluster", path: "/cluster", shows: "catching up" },
  { name: "keys", path: "/keys", shows: "dashboards" },
  { name: "connect", path: "/connect", shows: "TaskHub=default" },
];

/** Selects elements and links that only injected code could add to a page. */
export const FOREIGN =
  "main :is(img, script, iframe, object, embed, video, audio, form[action], style, base, meta, math, marquee), a[href^='javascript' i], a[href^='data:' i]";
