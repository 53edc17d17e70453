// Only the previous release may run beside this one. An older process checks nothing that could make it refuse, so the
// newer one refuses to share its work.
import { type ByteString, prefixRange } from '../base/bytes.ts'
import { objectFromBytes } from '../base/json-bytes.ts'
import { knownVersion, type ProcessRecord, shownVersion, version } from '../base/version.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { refusal } from '../contracts/errors.ts'
import { abortedError, pause } from '../contracts/waiting.ts'
import type { StoreParts } from './store-parts.ts'

/** The last sentence of each error about an older process. */
export const upgradeStep = 'Follow "Upgrade from an older release" in docs/operations/upgrades.md'

const recheckMs = 1_000
const maxRecords = 100
const maxNamed = 3

/** Whether a process that reports this version is older than the previous release. The oldest report none. */
export function isTooOld(reported: unknown, ownVersion = version): boolean {
  const [major = 0, minor = 0] = ownVersion.split('.').map(Number)
  const [otherMajor = 0, otherMinor = 0] = knownVersion(reported)?.split('.').map(Number) ?? []
  if (otherMajor === major) return otherMinor < minor - 1
  return otherMajor < (minor === 0 ? major - 1 : major)
}

/**
 * Waits, and logs why, while a process that is too old is registered under `prefix`. A host or worker calls this
 * before it registers there. It waits rather than fails, because a dead process stays listed until its lease ends.
 * Costs one read. Rejects if that read fails, or with `aborted`.
 */
export async function untilOlderProcessesLeave(
  { store, world }: StoreParts,
  prefix: ByteString,
  signal: AbortSignal,
): Promise<void> {
  // Only a store inside this process has this method. Any other process that it lists is dead.
  if (store.extendLease !== undefined) return
  for (;;) {
    const { kvs } = await store.range(
      { ...prefixRange(prefix), limit: maxRecords, skipCount: true },
      { signal },
    )
    const older = kvs
      .filter(({ lease }) => lease !== 0)
      .map(({ value }) => objectFromBytes<Partial<ProcessRecord>>(value) ?? {})
      .filter(({ althing }) => isTooOld(althing))
    if (older.length === 0) return
    const message =
      'refusing to start work beside a process of an older release; waiting until it has stopped'
    reportFailure(world, message, tooOld(older), { prefix })
    await pause(world, recheckMs, signal, true)
    if (signal.aborted) throw abortedError(signal)
  }
}

function tooOld(records: readonly Partial<ProcessRecord>[]): Error {
  const names = records.map(
    ({ program = 'unnamed', althing = null }) => `${program} (${shownVersion(althing)})`,
  )
  const named = [...new Set(names)].slice(0, maxNamed).join('; ')
  return refusal(
    'incompatible-peer',
    `Althing ${version} runs only beside the previous release, but these processes are older: ${named}. ${upgradeStep}`,
  )
}
