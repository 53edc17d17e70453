/**
 * Returns V8's async stack trace: the current function's callers, innermost first, then the functions that await
 * them. It ends at a promise that is settled or has several consumers. It is empty on other JavaScript engines.
 */
export function callSites(): NodeJS.CallSite[] {
  const settings = { stackTraceLimit: 200, prepareStackTrace: (_: Error, sites: NodeJS.CallSite[]) => sites }
  const saved = Object.keys(settings).map((name) => [name, Reflect.get(Error, name)] as const)
  for (const [name, value] of Object.entries(settings)) Reflect.set(Error, name, value)
  const stack: unknown = new Error('probe').stack
  for (const [name, value] of saved) Reflect.set(Error, name, value)
  return Array.isArray(stack) ? stack : []
}
