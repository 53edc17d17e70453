// NestJS shows these in its errors, so they say what is missing.
export const rootToken = 'AlthingModule.forRoot()'

/** For `app.get`, and to replace a queue in tests. */
export function queueToken(name: string): string {
  return `queue "${name}" of AlthingModule.forFeature()`
}

/** For `app.get`, and to replace a cache in tests. */
export function cacheToken(name: string): string {
  return `cache "${name}" of AlthingModule.forFeature()`
}
