import { pathToFileURL } from 'node:url'
import type * as current from 'althing'
import type { TestContext } from 'vitest'
import { newestRelease } from '../compatibility/release-history.ts'
import { cachedRelease } from '../processes/support/previous-release.ts'

export type Skipping = Pick<TestContext, 'skip'>

/** The only release that may run beside this one. */
export const importOfPrevious = <Module = typeof current>(context: Skipping, folder = '.'): Promise<Module> =>
  importOf(newestRelease.commit, context, folder)

/** For writing data in its forms, such as a PostgreSQL schema without flush marks. */
export const importOf03 = <Module = typeof current>(context: Skipping, folder = '.'): Promise<Module> =>
  importOf('90648135', context, folder)

/** An import path of a release, such as `engines`. */
export const importOf = <Module = typeof current>(
  commit: string,
  context: Skipping,
  folder = '.',
): Promise<Module> => moduleOf(commit, context, `${folder}/index.js`)

/** Before 0.5, `topics.open` had another name. */
export function topicOf(
  { topics }: current.Althing,
  name: string,
): ReturnType<current.Althing['topics']['open']> {
  const earlier = topics as Partial<typeof topics> & { topic?: typeof topics.open }
  return earlier.topic?.(name) ?? topics.open(name)
}

/** A file of a release's build. Skips the test in a clone without that commit. */
export async function moduleOf<Module>(commit: string, { skip }: Skipping, file: string): Promise<Module> {
  const release = await cachedRelease(commit)
  if ('missing' in release) return skip(release.missing)
  return (await import(new URL(file, pathToFileURL(release.entry)).href)) as Module
}
