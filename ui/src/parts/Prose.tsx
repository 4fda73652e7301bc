/** Shows a server message as a sentence with a capital letter and a full stop. Text in backticks becomes code. */
export function Prose({ text }: { text: string }) {
  return sentence(text)
    .split("`")
    .map((part, index) => (index % 2 === 0 ? part : <code key={index}>{part}</code>));
}

export function sentence(text: string): string {
  const whole = text.trim();
  const stop = whole === "" || /[.!?:…”"]$/.test(whole) ? "" : ".";
  // A first word such as `n3` or `longhaul-0` is a name, which keeps its case.
  return (/^\S*[\d_]/.test(whole) ? whole : whole.charAt(0).toUpperCase() + whole.slice(1)) + stop;
}
