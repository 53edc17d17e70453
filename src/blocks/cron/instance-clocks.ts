import type { LeaseParts } from '../../core/block/store-parts.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { type ProcessRecord, version } from '../../core/base/version.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { Clock, World } from '../../core/contracts/world.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { onOwnLease } from '../../core/leases/own-lease.ts'
import { hashOf } from '../../core/model/changed-keys.ts'
import { clocksPrefix } from './cron-keys.ts'

/** What an instance says of itself. */
interface ClockEntry extends Omit<ProcessRecord, 'program'> {
  readonly instance: string
  readonly wallMs: number
  /** It reports again when an instance joins. The previous release reads this. */
  readonly greets: true
}

interface Sample {
  readonly modRevision: number
  /** The other's wall clock, when ours, the monotonic one, showed 0: as late as its message was. */
  readonly baseMs: number
  readonly seenMs: number
  /** Found by a read instead of arriving on the watch, so its age is unknown. */
  readonly isStored: boolean
}

const leaseTtl = '30s'
const publishMs = 30_000
/** An instance that has not spoken for so long has no voice. */
const silentMs = 100_000
const lookMs = 5_000
/** The time between two reports, plus the lease of an instance that died just before the second. */
const maxReportAgeMs = 65_000
/** Instances that join together share one report. */
const minReportGapMs = 1_000
/** An instance that has not greeted a new one in this time has probably crashed. */
const greetingMs = 4_000
/** A wall clock that has moved so much more or less than the monotonic one was stepped. */
const stepMs = 500
const retryMs = 1_000
/** More are not listened to: they would not change the middle. */
const maxInstances = 1_000

/**
 * The time on which the instances agree: the middle of their wall clocks (of two in the middle the earlier one). A wrong clock among three or
 * more has no say, however wrong; of two that differ the slower decides, so that nothing is run early; one alone is believed.
 */
export class AgreedClock {
  readonly #clock: Clock
  readonly #ownKey: ByteString
  #samples = new Map<ByteString, Sample>()
  #joined = new AbortController()
  /** This instance's first report, as the watch showed it. */
  #arrival = { revision: 0, seenMs: Infinity }

  constructor(clock: Clock, ownKey: ByteString) {
    this.#clock = clock
    this.#ownKey = ownKey
  }

  /** Fires when the next instance joins. */
  get joined(): AbortSignal {
    if (this.#joined.signal.aborted) this.#joined = new AbortController()
    return this.#joined.signal
  }

  observe(kvs: ReadonlyMap<ByteString, KeyValue>, isStored = false): void {
    const samples = new Map<ByteString, Sample>()
    const seenMs = this.#clock.monotonicMs()
    const revision = kvs.get(this.#ownKey)?.createRevision ?? 0
    if (revision !== this.#arrival.revision) this.#arrival = { revision, seenMs }
    for (const [key, kv] of kvs) {
      if (!key.startsWith(clocksPrefix) || key === this.#ownKey || samples.size >= maxInstances) continue
      const known = this.#samples.get(key)
      const sample = known?.modRevision === kv.modRevision ? known : sampleOf(kv, seenMs, isStored)
      if (sample === undefined) continue
      samples.set(key, sample)
      if (known === undefined && !isStored) this.#joined.abort()
    }
    this.#samples = samples
  }

  /**
   * Milliseconds since 1970, as the instances agree. An old report makes it lag, so nothing runs early. That of a crashed
   * instance counts as in {@link startMs}, or it would hold up every schedule until its lease ends.
   */
  nowMs(): number {
    return this.#medianMs(0)
  }

  /**
   * The time from which a new or resumed schedule counts. A lag here would run past occurrences, so a stored
   * report counts as agreeing with this instance's clock if its age can explain the difference.
   */
  startMs(): number {
    return this.#medianMs(maxReportAgeMs)
  }

  #medianMs(maxAgeMs: number): number {
    const nowMs = this.#clock.monotonicMs()
    const ownMs = this.#clock.wallMs()
    const times = [ownMs]
    const overdueBefore = nowMs - this.#arrival.seenMs >= greetingMs ? this.#arrival.revision : 0
    for (const { baseMs, seenMs, isStored, modRevision } of this.#samples.values()) {
      if (nowMs - seenMs >= silentMs) continue
      const otherMs = baseMs + nowMs
      const ageMs = modRevision < overdueBefore ? maxReportAgeMs : maxAgeMs
      times.push(isStored && ownMs - otherMs <= ageMs ? Math.max(ownMs, otherMs) : otherMs)
    }
    times.sort((a, b) => a - b)
    return times[(times.length - 1) >> 1] as number
  }

  /**
   * The own place among the instances for this occurrence, 0 the first: all begin at the same moment, and the first alone suffices. Each
   * occurrence has another order.
   */
  rankFor(occurrence: string): number {
    const own = spread(this.#ownKey + occurrence)
    let before = 0
    for (const key of this.#samples.keys()) if (spread(key + occurrence) < own) before += 1
    return before
  }
}

export interface ClockBeaconOptions extends LeaseParts {
  readonly clock: AgreedClock
  readonly key: ByteString
  readonly instance: string
}

/** Tells the others what the own wall clock shows: every 30 seconds, when an instance joins, and when it was stepped. Goes on through outages of the store. */
export async function beaconClock(options: ClockBeaconOptions, signal: AbortSignal): Promise<void> {
  const { world, keeper } = options
  const lasting = { world, keeper, ttl: leaseTtl, retryMs, what: 'the clock of this instance' }
  await onOwnLease(lasting, signal, async (lease, ended) => {
    while (!ended.aborted) {
      const { joined } = options.clock
      const told = await untilAborted(tell(options, lease), signal)
      await withAnySignal([ended, joined], (either) => untilStale(world, told, either))
      const gapMs = told.atMs + minReportGapMs - world.clock.monotonicMs()
      if (gapMs > 0) await pause(world, gapMs, ended)
    }
  })
}

async function tell(
  { store, world, key, instance }: ClockBeaconOptions,
  lease: KeptLease,
): Promise<{ readonly offsetMs: number; readonly atMs: number }> {
  const entry: ClockEntry = { instance, wallMs: world.clock.wallMs(), greets: true, althing: version }
  const atMs = world.clock.monotonicMs()
  const value = jsonBytes(entry)
  await store.txn({ then: [{ op: 'put', key, value, lease: lease.id }] })
  return { offsetMs: entry.wallMs - atMs, atMs }
}

async function untilStale(
  world: World,
  told: { readonly offsetMs: number; readonly atMs: number },
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const nowMs = world.clock.monotonicMs()
    const steppedMs = Math.abs(world.clock.wallMs() - nowMs - told.offsetMs)
    if (steppedMs > stepMs || nowMs - told.atMs >= publishMs) return
    await pause(forUpkeep(world), lookMs, signal)
  }
}

function sampleOf(kv: KeyValue, seenMs: number, isStored: boolean): Sample | undefined {
  const { wallMs } = objectFromBytes<ClockEntry>(kv.value) ?? {}
  if (typeof wallMs !== 'number') return undefined
  return { modRevision: kv.modRevision, baseMs: wallMs - seenMs, seenMs, isStored }
}

/** Well mixed, so that the order of two instances changes between occurrences that differ only in their last digits. */
function spread(text: string): number {
  return hashOf(text) >>> 0
}
