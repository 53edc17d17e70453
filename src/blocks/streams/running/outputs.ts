import { refusal } from '../../../core/contracts/errors.ts'
import type { NewRecord, TopicSettings } from '../../../core/contracts/log.ts'
import type { Outgoing, Soon } from '../../topics/message-format.ts'
import type { Changes, Target } from '../../topics/transaction-draft.ts'
import { chained } from '../graph.ts'
import { type Checkpoint, type JobView, shuffleTopic } from '../jobs/job-records.ts'
import type { Outlet } from '../jobs/plan.ts'
import type { Emit, KeyedEvent } from '../stream-event.ts'
import { ShuffleWriter } from './shuffle.ts'

/** A topic of the user that a job reads or publishes to. */
export interface FoundTopic extends Target {
  readonly settings: TopicSettings
}

export interface OutputParts {
  readonly outlets: readonly Outlet[]
  readonly partition: number
  readonly topics: ReadonlyMap<object, FoundTopic>
  readonly sentBytes: Checkpoint['sentBytes']
  view(): JobView
}

/** An instance waits while one of the next stage has not taken so much of what it has sent. */
export const backlogBytesMax = 8 * 1024 * 1024
const commitBytes = 4 * 1024 * 1024
const gatheredBytesMax = 256 * 1024 * 1024

/** What an instance has put out since its last commit. Each event is encoded at once, because its data may be changed afterwards. */
export class Outputs {
  readonly results: Emit
  readonly late: Emit
  /** Events that it was given as results. */
  count = 0
  readonly #parts: OutputParts
  readonly #shuffles = new Map<ShuffleWriter, Extract<Outlet['to'], { input: number }>>()
  readonly #sinks = new Map<FoundTopic, Soon<Outgoing>[]>()
  #bytes = 0

  constructor(parts: OutputParts) {
    this.#parts = parts
    const results = this.#port('results')
    this.results = (event) => {
      this.count++
      results(event)
    }
    this.late = this.#port('late')
  }

  get isFull(): boolean {
    return this.#bytes >= commitBytes
  }

  /** Back-pressure. */
  get isHeld(): boolean {
    const { partition: sender } = this.#parts
    const view = this.#parts.view()
    return [...this.#shuffles].some(([{ sentBytes }, { stage, input }]) =>
      sentBytes.some((sent, partition) => {
        if (sent < backlogBytesMax) return false
        const received = view.checkpointOf({ stage, partition })?.inputs[input]?.receivedBytes[sender] ?? 0
        return sent - received >= backlogBytesMax
      }),
    )
  }

  /** Rejects with `invalid-argument` for a result that its topic refuses. */
  async take(watermarkMs: number): Promise<Pick<Changes, 'appends'> & Pick<Checkpoint, 'sentBytes'>> {
    const writers = [...this.#shuffles.keys()]
    const appends = writers.flatMap((writer) => writer.take(watermarkMs))
    const byPlace = new Map<string, Changes['appends'][number] & { records: NewRecord[] }>()
    for (const [{ name: topic, format, settings }, messages] of this.#sinks)
      for (const soon of messages.splice(0)) {
        const outgoing = soon instanceof Promise ? await soon : soon
        const partition =
          format.partitionOf(outgoing, settings) ?? this.#parts.partition % settings.partitions
        const place = `${topic}/${partition}`
        if (byPlace.get(place)?.records.push(outgoing.record) === undefined)
          byPlace.set(place, { topic, partition, records: [outgoing.record] })
      }
    this.#bytes = 0
    const sentBytes = Object.fromEntries(writers.map((writer) => [writer.topic, [...writer.sentBytes]]))
    return { appends: [...appends, ...byPlace.values()], sentBytes }
  }

  #port(port: Outlet['port']): Emit {
    const outlets = this.#parts.outlets.filter((outlet) => outlet.port === port)
    const emits = outlets.map(({ steps, to }) =>
      chained(steps, 'sink' in to ? this.#sink(to.sink) : this.#shuffle(to)),
    )
    return emits.length === 1 ? (emits[0] as Emit) : (event) => emits.forEach((emit) => emit(event))
  }

  #sink(handle: object): Emit {
    const topic = this.#parts.topics.get(handle) as FoundTopic
    const messages = this.#sinks.get(topic) ?? []
    this.#sinks.set(topic, messages)
    return ({ key, data }) => {
      const outgoing = topic.format.encode({ key, data })
      // The commit reports it.
      if (outgoing instanceof Promise) outgoing.catch(() => {})
      messages.push(outgoing)
      this.#gathered(outgoing instanceof Promise ? 1_024 : outgoing.bytes)
    }
  }

  #shuffle(to: Extract<Outlet['to'], { input: number }>): Emit {
    const view = this.#parts.view()
    const topic = shuffleTopic(view.keys.name, view.job, to.stage, to.input)
    const sentBytes = this.#parts.sentBytes[topic] ?? Array<number>(to.stage.partitions).fill(0)
    const writer = new ShuffleWriter(topic, this.#parts.partition, sentBytes)
    this.#shuffles.set(writer, to)
    return (event) => this.#gathered(writer.add(event as KeyedEvent))
  }

  #gathered(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes > gatheredBytesMax)
      throw refusal(
        'too-large',
        `one batch of events has given more than ${gatheredBytesMax} bytes of results`,
      )
  }
}
