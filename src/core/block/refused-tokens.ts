import { jsonBytes, objectFromBytes } from '../base/json-bytes.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import type { ReadOptions, Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import type { Fence } from './fencing.ts'

/** The latest write that the store refused for a stale fencing token. Metrics and alerts show it. */
export interface RefusedToken extends Fence {
  /** The time, on the clock of the process that was refused. */
  readonly atMs: number
}

export const refusedKey = '/althing/fencing/refused'

/** Records the refusal for operators. Returns at once, and never fails. */
export function noteRefusedToken(store: Store, world: World, { key, token }: Fence): void {
  const value = jsonBytes({ key, token, atMs: world.clock.wallMs() } satisfies RefusedToken)
  store.txn({ then: [{ op: 'put', key: refusedKey, value }] }).catch((error: unknown) => {
    reportFailure(
      world,
      'a write with a stale fencing token was rejected, but the rejection could not be recorded for metrics and alerts',
      error,
    )
  })
}

export async function lastRefusedToken(
  store: Store,
  options?: ReadOptions,
): Promise<RefusedToken | undefined> {
  const { kvs } = await store.range({ key: refusedKey }, options)
  const { key, token, atMs } = objectFromBytes<RefusedToken>(kvs[0]?.value ?? new Uint8Array()) ?? {}
  const isComplete = typeof key === 'string' && typeof token === 'number' && typeof atMs === 'number'
  return isComplete ? { key, token, atMs } : undefined
}
