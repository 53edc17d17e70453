// The argument checks that all engines of `Log` share. Each throws `invalid-argument`, `too-large` or
// `missing-guarantee`.
import { invalidArgument, refusal } from './errors.ts'
import {
  type AppendRequest,
  type LogCapabilities,
  logLimits,
  type NewRecord,
  type Partition,
  type ProducerStamp,
  type ReadRequest,
  type TopicSettings,
  type TransactionMarker,
} from './log.ts'
import { wholeNumber } from './whole-number.ts'

const topicName = /^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$/
const maxProducerChars = 200

export function checkTopicName(name: unknown): string {
  if (typeof name === 'string' && topicName.test(name)) return name
  throw invalidArgument(
    'topic',
    name,
    "1 to 200 of A-Z, a-z, 0-9, '.', '_' and '-', the first a letter or digit",
  )
}

/** Checks a topic's settings, and returns them as {@link Log.topics} lists them: without defaults or extras. */
export function checkTopic(topic: TopicSettings, capabilities: LogCapabilities): TopicSettings {
  const { name, partitions, retentionMs, retentionBytes, compact = false } = topic
  checkTopicName(name)
  wholeNumber('partitions', partitions, 1, logLimits.maxPartitions)
  if (retentionMs !== undefined) wholeNumber('retentionMs', retentionMs, 1)
  if (retentionBytes !== undefined) wholeNumber('retentionBytes', retentionBytes, 1)
  if (typeof compact !== 'boolean') throw invalidArgument('compact', compact, 'true or false')
  if (compact && !capabilities.compaction) throw unsupported('compact topics by key')
  if (retentionBytes !== undefined && !capabilities.retentionBySize) throw unsupported('limit topics by size')
  return {
    name,
    partitions,
    ...(retentionMs !== undefined && { retentionMs }),
    ...(retentionBytes !== undefined && { retentionBytes }),
    ...(compact && { compact }),
  }
}

export function checkPartition({ topic, partition }: Partition): void {
  checkTopicName(topic)
  wholeNumber('partition', partition, 0)
}

export function checkAppend(request: AppendRequest, capabilities: LogCapabilities): void {
  const { records, acks = 'quorum', compression = 'none', producer, transaction, original } = request
  checkOneOf('acks', acks, ['none', 'leader', 'quorum'])
  checkOneOf('compression', compression, ['none', 'gzip'])
  checkRecords(records)
  if (producer !== undefined) checkStamp(producer)
  if (transaction !== undefined) {
    if (capabilities.transactions !== 'markers')
      throw unsupported('commit or abort topic transactions with transaction markers')
    wholeNumber('transaction', transaction, 1)
    if (producer === undefined) throw invalidArgument('producer', producer, 'given in a transaction')
    if (acks !== 'quorum') throw invalidArgument('acks', acks, "'quorum' in a transaction")
  }
  if (original === undefined) return
  if (!capabilities.restoresOffsets) throw unsupported('restore records at their former offsets')
  wholeNumber('original.offset', original.offset, 0, 2 ** 52)
  wholeNumber('original.timeMs', original.timeMs, 0)
}

/** Returns the request with its defaults. */
export function checkRead(request: ReadRequest): Required<ReadRequest> {
  const { offset, bytesMax = logLimits.readBytesDefault, waitMs = 0 } = request
  wholeNumber('offset', offset, 0)
  wholeNumber('bytesMax', bytesMax, 1, logLimits.maxReadBytes)
  wholeNumber('waitMs', waitMs, 0, 2 ** 30)
  return { offset, bytesMax, waitMs }
}

export function checkMarker({ producer, transaction, outcome }: TransactionMarker): void {
  checkProducer('producer', producer)
  wholeNumber('transaction', transaction, 1)
  checkOneOf('outcome', outcome, ['commit', 'abort'])
}

/** What a record counts towards {@link logLimits.maxBatchBytes}. */
export function recordBytes({ key, value, headers }: NewRecord): number {
  let bytes = logLimits.recordOverheadBytes + (key?.byteLength ?? 0) + (value?.byteLength ?? 0)
  if (headers === undefined) return bytes
  for (const [name, text] of Object.entries(headers))
    bytes += 8 + Buffer.byteLength(name) + Buffer.byteLength(text)
  return bytes
}

function checkRecords(records: readonly NewRecord[]): void {
  if (!Array.isArray(records) || records.length === 0)
    throw invalidArgument('records', records, 'a list of one or more records')
  let bytes = 0
  for (const record of records as readonly NewRecord[]) {
    checkRecord(record)
    bytes += recordBytes(record)
  }
  if (bytes > logLimits.maxBatchBytes)
    throw refusal(
      'too-large',
      `the records have ${bytes} bytes, but one append allows at most ${logLimits.maxBatchBytes}`,
    )
}

function checkRecord(record: NewRecord): void {
  if (typeof record !== 'object' || record === null) throw invalidArgument('record', record, 'an object')
  const { key, value, headers } = record
  if (key !== undefined && !(key instanceof Uint8Array)) throw invalidArgument('key', key, 'a Uint8Array')
  if (value !== undefined && !(value instanceof Uint8Array))
    throw invalidArgument('value', value, 'a Uint8Array')
  if (headers === undefined) return
  const isObject = typeof headers === 'object' && headers !== null && !Array.isArray(headers)
  if (!isObject || !Object.values(headers).every((text) => typeof text === 'string'))
    throw invalidArgument('headers', headers, 'an object with string values')
}

export function checkStamp({ id, epoch, sequence }: ProducerStamp): void {
  checkProducer('producer.id', id)
  wholeNumber('producer.epoch', epoch, 0)
  wholeNumber('producer.sequence', sequence, 0)
}

function checkProducer(field: string, id: string): void {
  if (typeof id !== 'string' || id.length === 0 || id.length > maxProducerChars)
    throw invalidArgument(field, id, `a string of 1 to ${maxProducerChars} characters`)
}

export function checkOneOf(field: string, value: string, allowed: readonly string[]): void {
  if (!allowed.includes(value))
    throw invalidArgument(field, value, `one of ${allowed.map((each) => `'${each}'`).join(', ')}`)
}

function unsupported(what: string): Error {
  return refusal('missing-guarantee', `this engine cannot ${what}`)
}
