import { Writer } from '@platformatic/kafka'
import { createAPI, produceV3, produceV7 } from '@platformatic/kafka/apis'
import { AlthingError } from '../../../../core/contracts/errors.ts'
import type { AppendRequest, Partition, ProducerStamp } from '../../../../core/contracts/log.ts'
import type { LogCall } from '../server-log/log-calls.ts'
import { keyOf } from '../server-log/log-server.ts'
import { Turns } from '../server-log/turns.ts'
import { type BatchSender, encodeBatch, type ProducerIdentity } from './kafka-batch.ts'
import type { KafkaCluster } from './kafka-cluster.ts'
import { isBrokerError, kafkaCodes } from './kafka-errors.ts'
import { requests } from './kafka-requests.ts'

const maxRemembered = 10_000
/** Kafka's sequence numbers have 31 bits, and wrap around to 0. */
export const sequences = 2 ** 31

/** The versions differ only in their answers. Topics that are stored in Zstandard need version 7. */
const produceRequest = [
  { version: 7, parse: produceV7.parseResponse },
  { version: 3, parse: produceV3.parseResponse },
].map(({ version, parse }) =>
  createAPI<[Writer], produceV7.ProduceResponse>(0, version, (body: Writer) => body, parse, false, false),
)

// Sends one batch, and resolves with its offset. `acks: 'none'` waits as `'leader'` does, since the next request may
// take another connection and must not overtake this one.
export async function produce(
  cluster: KafkaCluster,
  to: Partition,
  request: AppendRequest,
  sender: BatchSender | undefined,
  call: LogCall,
): Promise<number> {
  const body = Writer.create()
    .appendString(sender?.transactionalId, false)
    // Acks: -1 is all replicas, and 1 the leader. A sequence that only one leader has seen is missing on the next.
    .appendInt16((request.acks ?? 'quorum') === 'quorum' || sender !== undefined ? -1 : 1)
    .appendInt32(Math.ceil(cluster.options.timeoutMs / 2))
    .appendInt32(1)
    .appendString(to.topic, false)
    .appendInt32(1)
    .appendInt32(to.partition)
    .appendBytes(await encodeBatch(request, sender, cluster.world.clock.wallMs()), false)
  const { responses } = await cluster.atLeader(to, (link) =>
    call.change(() => link.ask(produceRequest, body)),
  )
  return Number(responses[0]?.partitionResponses[0]?.baseOffset)
}

/** A producer's last append to a partition. It is `doubtful` if it was sent, and its outcome is unknown. */
interface LastAppend {
  readonly stamp: ProducerStamp
  readonly identity: ProducerIdentity
  readonly firstSequence: number
  readonly count: number
  state: 'unsent' | 'doubtful' | 'stored'
}

// Makes appends to Kafka idempotent. It maps our producers' stamps to Kafka's producer ids and sequences, which must
// have no gaps. A repeated stamp is sent exactly as before, so the broker recognises it.
export class KafkaProducers {
  readonly #cluster: KafkaCluster
  readonly #turns = new Turns()
  readonly #last = new Map<string, LastAppend>()

  constructor(cluster: KafkaCluster) {
    this.#cluster = cluster
  }

  append(to: Partition, request: AppendRequest, call: LogCall): Promise<number> {
    const { producer } = request
    return this.#turns.take(keyOf(to), call.signal, () =>
      producer === undefined
        ? produce(this.#cluster, to, request, undefined, call)
        : this.#appendStamped(to, request, producer, call),
    )
  }

  async #appendStamped(
    to: Partition,
    request: AppendRequest,
    stamp: ProducerStamp,
    call: LogCall,
  ): Promise<number> {
    const key = `${keyOf(to)}:${stamp.id}`
    const append = await this.#appendFor(this.#last.get(key), stamp, request.records.length)
    this.#last.delete(key)
    this.#last.set(key, append)
    if (this.#last.size > maxRemembered) this.#last.delete(this.#last.keys().next().value as string)
    const { identity, firstSequence, state } = append
    try {
      const offset = await produce(this.#cluster, to, request, { ...identity, firstSequence }, call)
      append.state = 'stored'
      return offset
    } catch (cause) {
      if (state === 'unsent' && call.outcome === 'unknown') append.state = 'doubtful'
      if (!isBrokerError(cause, kafkaCodes.outOfOrderSequence, kafkaCodes.unknownProducer)) throw cause
      // The broker has forgotten the producer. Under a new id, it would not recognise a batch that it has stored.
      const retryable = state === 'unsent'
      if (retryable) this.#last.delete(key)
      const message =
        "Kafka no longer recognizes this producer's ID, which it uses to detect duplicate messages"
      throw new AlthingError('unavailable', message, { cause, retryable })
    }
  }

  async #appendFor(last: LastAppend | undefined, stamp: ProducerStamp, count: number): Promise<LastAppend> {
    if (last?.stamp.epoch === stamp.epoch && last.stamp.sequence === stamp.sequence) return last
    const common = { stamp: { ...stamp }, count, state: 'unsent' } as const
    if (last?.state === 'stored') {
      const firstSequence = (last.firstSequence + last.count) % sequences
      return { ...common, identity: last.identity, firstSequence }
    }
    // After an append with an unknown outcome the next sequence is unknown too, so take a new id.
    const { producerId, producerEpoch } = await this.#cluster.atAny((link) =>
      link.ask(requests.initProducerId, null, 0),
    )
    return { ...common, identity: { producerId, producerEpoch }, firstSequence: 0 }
  }
}
