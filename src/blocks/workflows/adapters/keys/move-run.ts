import type { Move, Rewrite } from '../../../../core/contracts/block-data.ts'
import type { KeyValue } from '../../../../core/contracts/store.ts'
import { recordIn } from '../../../../core/block/key-operations.ts'
import type { StepRecord } from '../../model/run-record.ts'
import type { Page } from './paged-run.ts'
import { keys } from './run-keys.ts'

const fences = new RegExp(`\\{"key":"(${keys.locks}[^"]+)","token":\\d+\\}`, 'g')

/**
 * Rewrites a run's record or page for a migration. Steps hold the fences of locks, whose tokens differ in the new
 * store.
 */
export async function movedRun(kv: KeyValue, move: Move): Promise<Rewrite | undefined> {
  const record = recordIn<Page>(kv)
  return (await moveFences(record.steps ?? [], move)) ? { key: kv.key, record } : undefined
}

/** Replaces the tokens in place. Returns false if the steps hold no fence. */
export async function moveFences(steps: readonly StepRecord[], move: Move): Promise<boolean> {
  const locks = new Set(
    steps.flatMap(({ result = '' }) => [...result.matchAll(fences)].map((found) => found[1] as string)),
  )
  if (locks.size === 0) return false
  for (const [key, copy] of await move.copies([...locks]))
    for await (const old of move.keys({ key, end: `${key}\0` }))
      for (const step of steps) step.result &&= step.result.replaceAll(fenceText(old), fenceText(copy))
  return true
}

function fenceText({ key, createRevision }: KeyValue): string {
  return JSON.stringify({ key, token: createRevision })
}
