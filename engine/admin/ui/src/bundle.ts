import { RpcError } from "./rpc.ts";

const failureCounts = new Map<string, number>();

/**
 * Loads the bundle NAME.js, which firstImport imports. A browser may remember a failed import until the page is reloaded,
 * so each attempt after a failure uses a new URL.
 */
export async function loadBundle<T>(name: string, firstImport: () => Promise<T>): Promise<T> {
  const failures = failureCounts.get(name) ?? 0;
  try {
    return failures === 0 ? await firstImport() : await import(new URL(`${name}.js?retry=${failures}`, import.meta.url).href);
  } catch {
    failureCounts.set(name, failures + 1);
    throw new RpcError("offline", "this page did not load; reload it");
  }
}
