import { type ByteString, byteStringFromBytes } from '../../core/base/bytes.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import { compacted, eventKey } from '../../core/model/key-space.ts'
import type { Attempt } from '../polling/calls.ts'
import type { HistoryEvent, HistoryPage, HistoryQuery } from '../polling/server.ts'
import { flag } from './command-args.ts'
import { versionOf } from './key-values.ts'
import type { RunScript } from './redis-commands.ts'
import { scripts } from './script.ts'
import { spanArgs } from './spans.ts'

/** The most events and bytes that one script returns. */
const maxEvents = 1_000
const maxBytes = 1024 * 1024

interface RawPage {
  readonly page: HistoryPage
  /** The `run_id` of the server's process. */
  readonly run: string
  /** The position at which the next revision was cut off, or 0 if it was not. */
  readonly cut: number
  readonly changes: readonly RawChange[]
}

/** `before` is the key's previous mod revision. `record` and `previous` are stored versions: see `key-values.ts`. */
type RawChange = readonly [
  revision: number,
  isPut: number,
  key: Buffer,
  before: number,
  record: Buffer,
  previous: Buffer,
]

/** The reply of the script in `scripts/following.ts`. */
type RawReply = [
  Buffer,
  Buffer,
  number,
  number,
  number,
  number,
  number,
  number,
  RawChange[],
  HistoryPage['gaps'],
]

/** Reads the store's change log in Redis, for watches and for reads at older revisions. */
export class ChangesReader {
  readonly #run: RunScript

  constructor(run: RunScript) {
    this.#run = run
  }

  /** Reads the events after a revision, by revision and key. A page holds whole revisions, at least one if any. */
  async page(attempt: Attempt, query: HistoryQuery): Promise<HistoryPage> {
    const first = await this.#script(attempt, query, { after: query.after, position: 1, withValues: true })
    const changes = [...first.changes]
    let { page, cut } = first
    // A single revision may be larger than a page. This reads on from where it was cut, until it is whole.
    while (cut > 0) {
      const rest = await this.#script(attempt, query, { after: page.upTo, position: cut, withValues: true })
      assertSameRun(first.run, rest.run)
      for (const change of rest.changes) changes.push(change)
      page = { ...rest.page, lostAfter: page.lostAfter ?? rest.page.lostAfter }
      cut = rest.cut
    }
    return { ...page, events: eventsOf(changes, query.previous) }
  }

  /** For each key changed between `at` and `to`, returns its mod revision at `at`, or 0 if it did not exist then. */
  async before(
    attempt: Attempt,
    range: KeyRange,
    at: number,
    to: number,
    run: string,
  ): Promise<Map<ByteString, number>> {
    const before = new Map<ByteString, number>()
    const query = { epoch: '', after: at, ranges: [range], previous: false }
    let after = at
    let position = 1
    while (after < to) {
      const found = await this.#script(attempt, query, { after, position, withValues: false })
      const { page, cut, changes } = found
      assertSameRun(run, found.run)
      if (page.purgedRevision > at) throw compacted(at, page.purgedRevision)
      for (const [from, end] of page.gaps ?? []) if (from < at && at < end) throw compacted(at, end)
      for (const [, , key, mod] of changes) {
        const name = byteStringFromBytes(key)
        if (!before.has(name)) before.set(name, mod)
      }
      after = page.upTo
      position = cut === 0 ? 1 : cut
    }
    return before
  }

  async #script(
    attempt: Attempt,
    { epoch, ranges, previous }: HistoryQuery,
    from: { readonly after: number; readonly position: number; readonly withValues: boolean },
  ): Promise<RawPage> {
    const reply = await this.#run(attempt, scripts.changes, [
      epoch,
      String(from.after),
      String(from.position),
      String(maxEvents),
      String(maxBytes),
      flag(from.withValues),
      flag(previous),
      ...spanArgs(ranges),
    ])
    const [pageEpoch, run, lost, newest, compactRevision, purgedRevision, upTo, cut, changes, gaps] =
      reply as RawReply
    const lostAfter = lost === -1 ? undefined : lost
    const revisions = { lostAfter, upTo, newest, compactRevision, purgedRevision, gaps }
    return {
      cut,
      changes,
      run: run.toString(),
      page: { epoch: pageEpoch.toString(), ...revisions, events: [] },
    }
  }
}

function eventsOf(changes: readonly RawChange[], withPrevious: boolean): HistoryEvent[] {
  const events = changes.map((change) => eventOf(change, withPrevious))
  return events.sort((a, b) => a.revision - b.revision || (eventKey(a.event) < eventKey(b.event) ? -1 : 1))
}

function eventOf(
  [revision, isPut, rawKey, before, record, old]: RawChange,
  withPrevious: boolean,
): HistoryEvent {
  const key = byteStringFromBytes(rawKey)
  const previous = withPrevious && old.byteLength > 0 ? { previous: versionOf(key, before, old) } : {}
  return isPut === 1
    ? { revision, event: { type: 'put', kv: versionOf(key, revision, record), ...previous } }
    : { revision, event: { type: 'delete', key, modRevision: revision, ...previous } }
}

/** Throws if the parts of a read came from different server processes, since the later one may have lost writes. */
export function assertSameRun(before: string, now: string): void {
  if (before === now) return
  throw new AlthingError(
    'unavailable',
    'the Redis server restarted or failed over while changes were being read',
  )
}
