/** Returns the accessibility problems that axe-core finds on a page, one line each. */
import AxeBuilder from "@axe-core/playwright";
import type { Page } from "playwright-core";

/** Checks the given rules, or else all. */
export async function findings(page: Page, rules?: string[]): Promise<string[]> {
  // The other mode opens a second page for each check, which only pages with frames need.
  const axe = new AxeBuilder({ page }).setLegacyMode();
  // Otherwise axe-core computes a selector for every element that passes a rule.
  axe.options({ resultTypes: ["violations"] });
  const { violations } = await (rules ? axe.withRules(rules) : axe).analyze();
  return violations.flatMap(({ id, nodes }) =>
    nodes.map((node) => `${id}: ${node.html.slice(0, 160)} (${node.failureSummary?.split("\n")[1]?.trim()})`),
  );
}
