/** Finds the frames of the user's own code in the stack traces of all SDKs. Pure functions. */

interface Format {
  /** Matches one frame, with all its lines. */
  frame: RegExp;
  /** Matches the frames of the Durable Task SDK and the runtime. */
  platform: RegExp;
  /** Matches the frames of other installed packages. */
  packages: RegExp;
  startsOutside?: true;
}

const FORMATS: Format[] = [
  // Python
  {
    frame: /^ *File ".*", line \d+.*(?:\n {4}.*)*/gm,
    platform:
      /^ *File "(?:<frozen|.*[\\/](?:durabletask[\\/]|grpc[\\/]|lib[\\/](?:python[\d.]+[\\/])?(?:concurrent|asyncio|threading)))/i,
    packages: /^.*[\\/](?:(?:site|dist)-packages|lib[\\/]python[\d.]+)[\\/]/,
    startsOutside: true,
  },
  // Go
  {
    frame: /^\S.*\n\t.*\.go:\d+.*/gm,
    platform: /^(?:created by )?(?:runtime[./]|panic\(|reflect\.|github\.com\/microsoft\/durabletask-go)/,
    packages: /\/pkg\/mod\//,
  },
  // .NET, Java and JavaScript
  {
    frame: /^[ \t]*at .*/gm,
    platform:
      /^\s*at (?:(?:Microsoft\.(?:DurableTask|Azure)|DurableTask|System|Grpc|java|jdk|sun|com\.microsoft|io\.grpc)\.|.*(?:node:\w|[\\/]@microsoft[\\/]durabletask|\((?:<anonymous>|index \d+)\)))/,
    packages: /^\s*at (?:Microsoft\.|Azure\.|org\.(?:springframework|apache)\.|.*[\\/]node_modules[\\/])/,
  },
];

/** Length from which a trace is not searched, because matching could block the page. */
const CHARS_MAX = 100_000;

/**
 * Returns the frames of the user's code, the innermost first, without their indentation. If the application is itself an
 * installed package, the frames of all packages but the SDK count. Returns none for an unknown format.
 */
export function ownFrames(trace: string): string[] {
  if (trace.length > CHARS_MAX) return [];
  for (const { frame, platform, packages, startsOutside } of FORMATS) {
    const all = trace.replaceAll("\r\n", "\n").match(frame);
    if (!all) continue;
    const outside = all.filter((text) => !platform.test(text));
    const own = outside.filter((text) => !packages.test(text));
    const frames = (own.length > 0 ? own : outside).map(compacted);
    return startsOutside ? frames.toReversed() : frames;
  }
  return [];
}

/** Removes the indentation, and the lines with which Python underlines an expression. */
function compacted(frame: string): string {
  const lines = frame.split("\n").map((line) => line.trim());
  return lines.filter((line) => !/^[\^~]*$/.test(line)).join("\n  ");
}
