import { pathToFileURL } from 'node:url'
import type { TestContext } from 'vitest'
import { cachedRelease } from '../processes/support/previous-release.ts'

/** An import path of release 0.3, such as `engines`. Skips the test in a clone without that commit. */
export async function importOf03<Module>({ skip }: Pick<TestContext, 'skip'>, folder = '.'): Promise<Module> {
  const release = await cachedRelease('90648135')
  if ('missing' in release) return skip(release.missing)
  return (await import(new URL(`${folder}/index.js`, pathToFileURL(release.entry)).href)) as Module
}
