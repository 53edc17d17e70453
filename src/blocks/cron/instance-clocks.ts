import { putJson } from '../../core/block/key-operations.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { type ProcessRecord, version } from '../../core/base/version.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { Clock, World } from '../../core/contracts/world.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { onOwnLease } from '../../core/leases/own-lease.ts'
import { hashOf } from '../../core/model/changed-keys.ts'
import { clocksPrefix } from './cron-keys.ts'

/** The report of its wall clock that each cron instance keeps in the store. */
interface ClockEntry extends Omit<ProcessRecord, 'program'> {
  readonly instance: string
  readonly wallMs: number
  /** The instance reports again whenever another one joins. The previous release reads this field. */
  readonly greets: true
}

interface Sample {
  readonly modRevision: number
  /** The other instance's wall time when our monotonic clock was 0. It lags by the report's travel time. */
  readonly baseMs: number
  readonly seenMs: number
  /** True if a read found the report, instead of the watch. Its age is then unknown. */
  readonly isFromRead: boolean
}

const leaseTtl = '30s'
const publishMs = 30_000
/** An instance that has not reported for this long is ignored. */
const silentMs = 100_000
const checkEveryMs = 5_000
/** The time between two reports, plus the lease of an instance that died just before the second. */
const maxReportAgeMs = 65_000
/** Instances that join together share one report. */
const minReportGapMs = 1_000
/** An instance that has not reported this long after a new one joined has probably crashed. */
const greetingMs = 4_000
/** If the wall clock moves this much more or less than the monotonic one, it has been set. */
const maxDriftMs = 500
const retryMs = 1_000
/** Further instances are ignored, since they would hardly move the median. */
const maxInstances = 1_000

/**
 * The time that cron's instances agree on: the median of their wall clocks. Among three or more, one wrong clock has
 * no effect. Of two middle values the earlier one counts, so that nothing runs early.
 */
export class AgreedClock {
  readonly #clock: Clock
  readonly #ownKey: ByteString
  #samples = new Map<ByteString, Sample>()
  #joined = new AbortController()
  /** This instance's first report: its revision, and when the watch showed it. */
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

  /** Takes the other instances' reports from cron's keys. `isFromRead` is true for a full read, not a watch event. */
  observe(kvs: ReadonlyMap<ByteString, KeyValue>, isFromRead = false): void {
    const samples = new Map<ByteString, Sample>()
    const seenMs = this.#clock.monotonicMs()
    const revision = kvs.get(this.#ownKey)?.createRevision ?? 0
    if (revision !== this.#arrival.revision) this.#arrival = { revision, seenMs }
    for (const [key, kv] of kvs) {
      if (!key.startsWith(clocksPrefix) || key === this.#ownKey || samples.size >= maxInstances) continue
      const known = this.#samples.get(key)
      const sample = known?.modRevision === kv.modRevision ? known : sampleOf(kv, seenMs, isFromRead)
      if (sample === undefined) continue
      samples.set(key, sample)
      if (known === undefined && !isFromRead) this.#joined.abort()
    }
    this.#samples = samples
  }

  /**
   * The agreed time, in Unix milliseconds. An old report makes it lag, so nothing runs early. A crashed instance's
   * report is treated as in {@link startMs}, or it would hold up every schedule until its lease ends.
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

  /** The median of all clocks. A report of unknown age that lags by at most `maxAgeMs` counts as agreeing with ours. */
  #medianMs(maxAgeMs: number): number {
    const nowMs = this.#clock.monotonicMs()
    const ownMs = this.#clock.wallMs()
    const times = [ownMs]
    // Every live instance reports again when this one joins. One that has not done so by now has probably crashed.
    const overdueBefore = nowMs - this.#arrival.seenMs >= greetingMs ? this.#arrival.revision : 0
    for (const { baseMs, seenMs, isFromRead, modRevision } of this.#samples.values()) {
      if (nowMs - seenMs >= silentMs) continue
      const otherMs = baseMs + nowMs
      const allowedLagMs = modRevision < overdueBefore ? maxReportAgeMs : maxAgeMs
      const isLagExplained = isFromRead && ownMs - otherMs <= allowedLagMs
      times.push(isLagExplained ? Math.max(ownMs, otherMs) : otherMs)
    }
    times.sort((a, b) => a - b)
    return times[Math.floor((times.length - 1) / 2)] as number
  }

  /** This instance's position, from 0, in the order in which instances try an occurrence. Each has its own order. */
  rankFor(occurrence: string): number {
    // The hash mixes well, so the order changes even between occurrences that differ only in their last digits.
    const orderOf = (key: ByteString): number => hashOf(key + occurrence) >>> 0
    const ownOrder = orderOf(this.#ownKey)
    return [...this.#samples.keys()].filter((key) => orderOf(key) < ownOrder).length
  }
}

export interface ClockBeaconOptions extends LeaseParts {
  readonly clock: AgreedClock
  readonly key: ByteString
  readonly instance: string
}

/**
 * Reports this instance's wall clock every 30 seconds, when an instance joins, and when the clock is set. Survives
 * outages.
 */
export async function beaconClock(options: ClockBeaconOptions, signal: AbortSignal): Promise<void> {
  const { world, keeper } = options
  const leaseOptions = { world, keeper, ttl: leaseTtl, retryMs, what: 'the clock of this instance' }
  await onOwnLease(leaseOptions, signal, async (lease, ended) => {
    while (!ended.aborted) {
      const { joined } = options.clock
      const report = await untilAborted(reportClock(options, lease), signal)
      await withAnySignal([ended, joined], (either) => untilStale(world, report, either))
      const gapMs = report.atMs + minReportGapMs - world.clock.monotonicMs()
      if (gapMs > 0) await pause(world, gapMs, ended)
    }
  })
}

/** When a report was made, on the monotonic clock, and how far the wall clock was ahead of that clock. */
interface Report {
  readonly atMs: number
  readonly offsetMs: number
}

async function reportClock(
  { store, world, key, instance }: ClockBeaconOptions,
  lease: KeptLease,
): Promise<Report> {
  const entry: ClockEntry = { instance, wallMs: world.clock.wallMs(), greets: true, althing: version }
  const atMs = world.clock.monotonicMs()
  await store.txn({ then: [putJson(key, entry, lease.id)] })
  return { offsetMs: entry.wallMs - atMs, atMs }
}

async function untilStale(world: World, report: Report, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const nowMs = world.clock.monotonicMs()
    const steppedMs = Math.abs(world.clock.wallMs() - nowMs - report.offsetMs)
    if (steppedMs > maxDriftMs || nowMs - report.atMs >= publishMs) return
    await pause(forUpkeep(world), checkEveryMs, signal)
  }
}

function sampleOf(kv: KeyValue, seenMs: number, isFromRead: boolean): Sample | undefined {
  const { wallMs } = objectFromBytes<ClockEntry>(kv.value) ?? {}
  if (typeof wallMs !== 'number') return undefined
  return { modRevision: kv.modRevision, baseMs: wallMs - seenMs, seenMs, isFromRead }
}
