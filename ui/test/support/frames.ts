/** Scrolls long lists. */
import type { Page } from "playwright-core";

/** Scrolls an element, and waits for each step to be drawn. Most steps scroll by one screen, every fifth jumps. */
export async function scroll(page: Page, selector: string): Promise<void> {
  await page.locator(selector).evaluate(async (element) => {
    for (let step = 1; step <= 10; step++) {
      const isJump = step % 5 === 0;
      element.scrollTop = isJump ? Math.random() * element.scrollHeight : element.scrollTop + element.clientHeight;
      await new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)));
    }
  });
}
