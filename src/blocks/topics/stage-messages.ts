import { isAlthingError } from '../../core/contracts/errors.ts'
import { logLimits, type NewRecord } from '../../core/contracts/log.ts'
import type { SqlQuery } from '../../core/contracts/sql-transaction.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Outgoing } from './message-format.ts'
import type { Sender } from './producer.ts'
import { noSqlLog, sqlLogOf } from './sql-log.ts'
import type { TopicCatalog } from './topic-catalog.ts'
import type { Published, TopicOptions } from './topic-types.ts'

interface Target extends Sender {
  readonly world: World
  readonly catalog: TopicCatalog
  readonly name: string
  readonly wanted: Sender['wanted'] & Pick<TopicOptions<never>, 'compression'>
}

interface Batch {
  readonly partition: number
  readonly records: NewRecord[]
  bytes: number
}

/** Publishes in the user's SQL transaction. The messages get their offsets after it commits. */
export async function stageMessages(
  { world, catalog, name, wanted, format }: Target,
  query: SqlQuery,
  messages: readonly Outgoing[],
  call: CallOptions,
): Promise<Published[]> {
  const sql = sqlLogOf(await catalog.log())
  if (sql === undefined) throw noSqlLog()
  const topic = catalog.known(name, wanted) ?? (await catalog.findIn(query, name, wanted, call))
  const anyPartition = world.random.integer(0, logLimits.maxPartitions * topic.partitions) % topic.partitions
  const batches: Batch[] = []
  const published = messages.map((outgoing) => {
    const partition = format.partitionOf(outgoing, topic) ?? anyPartition
    let batch = batches.findLast((each) => each.partition === partition)
    if (batch === undefined || batch.bytes + outgoing.bytes > logLimits.maxBatchBytes) {
      batch = { partition, records: [], bytes: 0 }
      batches.push(batch)
    }
    batch.records.push(outgoing.record)
    batch.bytes += outgoing.bytes
    return { partition, offset: undefined }
  })
  try {
    await sql.stage(query, name, batches, wanted.compression)
  } catch (error) {
    if (isAlthingError(error, 'not-found')) catalog.forget(name)
    throw error
  }
  return published
}
