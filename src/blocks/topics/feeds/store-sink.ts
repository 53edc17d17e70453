import { prefixRange } from '../../../core/base/bytes.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { limitsOf } from '../../../core/contracts/store.ts'
import { checkedName, leaseTtlMs, nameOfSegment } from '../../../core/block/names.ts'
import { bytesCodec } from '../../../core/store/codecs.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { Runner } from '../runner.ts'
import type { TopicAccess } from '../topic-access.ts'
import { topicPrefix } from '../topic-keys.ts'
import type { TopicMessage } from '../topic-types.ts'
import type { TopicTransaction } from '../transaction-draft.ts'
import { checkUserPrefix, ownPrefix } from './user-prefix.ts'

/** Options for `topics.sink`. */
export interface SinkOptions {
  /** A message is stored under this prefix followed by its key. */
  readonly prefix: string
  /** The name of the sink's consumer group. Default: `sink.` followed by the prefix. */
  readonly group?: string
  /** How long it can take for another process to take over if this one crashes. Default: 10 s. */
  readonly ttl?: Duration
  /** Stops the sink in this process. */
  readonly signal?: AbortSignal
}

type Message = TopicMessage<Uint8Array | undefined>

/** Starts a sink, which stores the newest message of each key, atomically with its group's offset. */
export function startSink(access: TopicAccess, name: string, options: SinkOptions): Runner {
  assertKnownOptions(options, ['prefix', 'group', 'ttl', 'signal'])
  const { prefix, group = `sink.${prefix}` } = options
  checkUserPrefix(prefix)
  checkedName('group', group)
  const ttl = leaseTtlMs('ttl', options.ttl ?? '10s')
  // The producers create the topic, because they know how many partitions it needs.
  const topic = access.topic<Message['data']>(name, { codec: bytesCodec, create: false })
  const { txnOperationsMax, txnBytesMax } = limitsOf(access.store.capabilities)
  const limits = { maxCount: Math.floor(txnOperationsMax * 0.8), bytesMax: txnBytesMax / 2 }
  const bytesOf = ({ key = '', data }: Message): number =>
    Buffer.byteLength(prefix + key) + (data?.length ?? 0)
  const what = `copying topic '${name}' to the keys under ${prefix}`
  return new Runner(access, what, options.signal, async (signal, progressed) => {
    const consumer = topic.consume(group, { ttl, signal })
    for await (const batch of consumer.batches()) {
      if (batch.messages.some(({ key }) => key?.startsWith(prefix))) await refuseLoop(access, name, prefix)
      for (const messages of inChunks(batch.messages, bytesOf, limits)) {
        const write = (tx: TopicTransaction): void =>
          messages.forEach((each) => storeMessage(access, tx, prefix, each))
        await consumer.transaction({ ...batch, messages }, write, { signal })
        progressed()
      }
    }
  })
}

/** Rejects with `conflict` if a running feed publishes the sink's keys to the sink's topic. */
async function refuseLoop({ store }: TopicAccess, topic: string, prefix: string): Promise<void> {
  const feeds = prefixRange(`${topicPrefix(topic)}feeds/`)
  for (const { key } of (await store.range({ ...feeds, keysOnly: true })).kvs) {
    const [segment = '', kind] = key.slice(feeds.key.length).split('/')
    const feedPrefix = nameOfSegment(segment)
    const problem = `the feed of ${feedPrefix} publishes this sink's copies to '${topic}' again, without end`
    if (kind === 'runner' && (prefix + feedPrefix).startsWith(feedPrefix))
      throw refusal('conflict', `${problem}; give the sink a prefix outside ${feedPrefix}`, { topic, prefix })
  }
}

function storeMessage(
  { store, world }: TopicAccess,
  tx: TopicTransaction,
  prefix: string,
  message: Message,
): void {
  const { topic, partition, offset, data } = message
  const key = prefix + message.key
  const isTooLong = Buffer.byteLength(key) > limitsOf(store.capabilities).keyBytesMax
  if (message.key === undefined || isTooLong || key.startsWith(ownPrefix)) {
    const warning =
      'skipped a message while copying a topic to the store, because its key is missing or not a valid store key'
    world.logger.log('warn', warning, { topic, partition, offset })
  } else if (data === undefined) tx.delete(key)
  else tx.put(key, data, bytesCodec)
}
