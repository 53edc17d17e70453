import { every } from '../../../core/contracts/every.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { traces } from '../otlp/otlp-messages.ts'
import { toOtlpSpans } from '../otlp/otlp-spans.ts'
import type { Span } from '../tracing/span.ts'
import type { Receiver } from './otlp-receiver.ts'
import type { OutboxStats } from './outbox.ts'
import { Outgoing, type OutgoingOptions } from './outgoing.ts'

export interface SpanSinkOptions extends OutgoingOptions {
  /** Called when another process has chosen to keep a trace because of its outcome, such as a failure. */
  readonly onChosen?: ((traceId: string) => void) | undefined
}

/** How often the ids of chosen traces are exchanged with the cluster. */
const exchangeMs = 1_000
const maxChosen = 1_000

/**
 * Exports spans to the cluster's nodes and to the user's own backend. It also exchanges with the nodes the ids of the
 * traces that were chosen to be kept, so that every process sends its part of them.
 */
export class SpanSink {
  readonly #options: SpanSinkOptions
  readonly #outgoing: Outgoing<Span>
  /** The traces that this process has chosen since the last exchange. */
  #chosen: string[] = []
  /** The cursor in the nodes' list of chosen traces, from the last exchange. */
  #mark: string | undefined
  #timer: Timer | undefined

  /** Throws `invalid-argument` if the backend's URL is invalid. */
  constructor(options: SpanSinkOptions) {
    this.#options = options
    this.#outgoing = new Outgoing(options, 'traces', (spans) => traces.encode(toOtlpSpans(spans)))
    const { timers, logger } = options.world
    const { nodes } = this.#outgoing
    const message =
      'could not exchange the ids of sampled traces with the cluster; some traces may be incomplete'
    const failed = (error: unknown): void => logger.log('debug', message, { error })
    this.#timer = nodes && every(timers, exchangeMs, () => this.#exchange(nodes).catch(failed))
  }

  get stats(): readonly OutboxStats[] {
    return this.#outgoing.stats
  }

  /** Queues spans for export. If too many are waiting, they are dropped. */
  add(spans: readonly Span[]): void {
    this.#outgoing.add(spans)
  }

  /** Tells the other processes that this trace is kept. */
  choose(traceId: string): void {
    if (this.#outgoing.nodes !== undefined && this.#chosen.length < maxChosen) this.#chosen.push(traceId)
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    await this.#outgoing.close()
  }

  async #exchange(nodes: Receiver): Promise<void> {
    const ids = this.#chosen
    if (ids.length === 0 && this.#options.onChosen === undefined) return
    this.#chosen = []
    const body = Buffer.from(JSON.stringify({ ids, mark: this.#mark }))
    const response = await nodes.post('/api/v1/traces/chosen', body, 'application/json')
    const answer = JSON.parse(String(response)) as { ids: string[]; mark: string }
    this.#mark = answer.mark
    const own = new Set(ids)
    for (const id of answer.ids) if (!own.has(id)) this.#options.onChosen?.(id)
  }
}
