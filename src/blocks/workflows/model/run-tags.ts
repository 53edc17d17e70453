import { checkedName } from '../../../core/block/names.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { RunRecord } from './run-record.ts'

export const maxTags = 10

/** Checks a run's tags, and drops duplicates. Returns `undefined` if there are none. Throws `invalid-argument`. */
export function checkedTags(tags: readonly string[] | undefined): readonly string[] | undefined {
  if (tags === undefined) return undefined
  if (!Array.isArray(tags) || tags.length > maxTags)
    throw invalidArgument('tags', tags, `a list of at most ${maxTags} strings`)
  const checked = Array.from(tags, (tag: string, i) => checkedName(`tags[${i}]`, tag))
  return checked.length === 0 ? undefined : [...new Set(checked)]
}

/** The tags that the run was started with. They never change. */
export function startTagsOf({ tags = [], output }: RunRecord): readonly string[] {
  return tags.slice(0, tags.length - (output.ownTags ?? 0))
}
