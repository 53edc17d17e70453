// NestJS prints injection tokens in its errors, so each is a phrase that says what is missing.
export const rootToken = 'AlthingModule.forRoot()'

/** Returns a queue's injection token, for `app.get` or for overriding it in tests. */
export function queueToken(name: string): string {
  return `queue "${name}" of AlthingModule.forFeature()`
}

/** Returns a cache's injection token, for `app.get` or for overriding it in tests. */
export function cacheToken(name: string): string {
  return `cache "${name}" of AlthingModule.forFeature()`
}

/** Returns a workflow's injection token, for `app.get` or for overriding it in tests. */
export function workflowToken(name: string): string {
  return `workflow "${name}" of AlthingModule.forFeature()`
}

export function workflowOptionsToken(name: string): string {
  return `options of the ${workflowToken(name)}`
}
