import { prefixEnd, textFromBytes } from '../../core/base/bytes.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import type { Calls } from '../polling/calls.ts'
import { type ChangeNotices, FollowedAddresses } from '../polling/change-notices.ts'
import type { ListenerEvents } from '../polling/server.ts'
import { hexOf } from './command-json.ts'
import { boundsOf } from './key-bounds.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import type { PostgresConnection, Statement } from './postgres-connection.ts'
import { addressed, maxBoundBytes, spanTtlMs } from './sql/watched-spans.ts'

/**
 * Registers the watched ranges with the server (`sql/watched-spans.ts`), which then notifies this client's own
 * channel. It also listens on the common channel, which older writers without flush marks use.
 */
export class PostgresNotices implements ChangeNotices {
  readonly #calls: Calls<Statement, readonly Row[]>
  readonly #connection: PostgresConnection
  readonly #place: Place
  readonly #channel: string
  readonly #spans = new FollowedAddresses()
  #renewAtMs = 0

  constructor(calls: Calls<Statement, readonly Row[]>, connection: PostgresConnection, place: Place) {
    this.#calls = calls
    this.#connection = connection
    this.#place = place
    this.#channel = `althing:${Buffer.from(calls.world.random.bytes(9)).toString('base64url')}`
  }

  listen(events: ListenerEvents): () => void {
    // The caller is told `listening` once both channels are subscribed, and again when the common one is unmuted.
    let mute: ((isMuted: boolean) => void) | undefined
    const stopCommon = this.#connection.listen('changes', {
      listening: (given) => {
        if (mute !== undefined) events.listening(given)
        mute = given
      },
      heard: (payload) => {
        if (textFromBytes(payload) !== addressed) events.heard(payload)
      },
      broken: () => {},
    })
    const stopOwn = this.#connection.listenTo(this.#channel, {
      ...events,
      listening: () => {
        // A restart or failover empties the table.
        this.#spans.clear()
        events.listening(mute)
      },
    })
    return () => {
      stopOwn()
      stopCommon()
    }
  }

  follow(ranges: readonly KeyRange[]): Promise<void> | undefined {
    const nowMs = this.#calls.world.clock.monotonicMs()
    if (nowMs >= this.#renewAtMs) this.#spans.clear()
    const replacesAll = this.#spans.isEmpty
    const change = this.#spans.update(ranges.flatMap(spanLiterals), nowMs)
    if (change === undefined) return undefined
    if (replacesAll) this.#renewAtMs = nowMs + spanTtlMs / 2
    const { schema } = this.#place
    const statement = {
      name: `althing_spans_${schema}`,
      text: `select ${schema}.watch_spans($1, $2, $3)`,
      values: [this.#channel, change.added, replacesAll ? null : change.dropped],
    }
    return this.#register(statement)
  }

  async #register(statement: Statement): Promise<void> {
    try {
      await this.#calls.run(() => statement, this.#calls.attempt())
    } catch (error) {
      this.#spans.clear()
      throw error
    }
  }
}

/** The range as a literal of the SQL type `key_span`. An empty range gives none. */
function spanLiterals(range: KeyRange): string[] {
  const { from, end } = boundsOf(range)
  if (from >= end) return []
  const upper = end.length > maxBoundBytes ? prefixEnd(end.slice(0, maxBoundBytes)) : end
  return [`[\\\\x${hexOf(from.slice(0, maxBoundBytes))},${upper ? `\\\\x${hexOf(upper)}` : ''})`]
}
