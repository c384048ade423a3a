/** Returns the path of the `heddle` binary for this platform. Throws, with instructions, if its package is not installed. */
export function programPath(): string;
