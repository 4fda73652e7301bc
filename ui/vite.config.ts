/// <reference types="vitest/config" />
import react from "@vitejs/plugin-react";
import { defineConfig, type Plugin } from "vite";

/** A running server to develop against. Without one, `npm run dev` answers from test/fake. */
const server = process.env.LONGHAUL_URL;

const fakeApi: Plugin = {
  name: "longhaul-fake-api",
  apply: "serve",
  async configureServer(vite) {
    if (server || process.env.VITEST) return;
    const { answer } = (await vite.ssrLoadModule("/test/fake/routes.ts")) as typeof import("./test/fake/routes.ts");
    const { Shop } = (await vite.ssrLoadModule("/test/fake/shop.ts")) as typeof import("./test/fake/shop.ts");
    const shop = new Shop();
    vite.middlewares.use((request, response, next) =>
      request.url?.startsWith("/api/") ? void answer(shop, request, response) : next(),
    );
  },
};

/** The page speaks English, so react-aria's 33 other languages stay out; it falls back by itself. */
const englishOnly: Plugin = {
  name: "longhaul-english-only",
  enforce: "pre",
  load: (id) =>
    /\/react-(aria|aria-components|stately)\/dist\/private\/intl\/.*(?<!en-US)\.m?js$/.test(id)
      ? "export default undefined"
      : undefined,
};

/**
 * Removes a check of the browser's locale, which react-aria makes at its start although main.tsx sets the locale. The
 * first use of an `Intl` formatter loads the list of all locales, and would delay every page.
 */
const noLocaleCheck: Plugin = {
  name: "longhaul-no-locale-check",
  transform: {
    filter: { id: /\/react-aria\/.*\/useDefaultLocale\.mjs$/ },
    handler: (code) => code.replace(/Intl\.DateTimeFormat\.supportedLocalesOf\([^)]*\)/, 'locale = "en-US"'),
  },
};

export default defineConfig({
  plugins: [englishOnly, noLocaleCheck, react(), fakeApi],
  server: server ? { proxy: { "/api": server } } : {},
  // Everything stays a file of its own: the content security policy allows no data: scripts or styles.
  build: {
    target: "es2023",
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    chunkSizeWarningLimit: 1100,
    // One script, because an open page could not load its other chunks from an upgraded server.
    rolldownOptions: { output: { codeSplitting: false } },
  },
  test: { include: ["src/**/*.test.ts"], environment: "node" },
});
