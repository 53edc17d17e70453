import { prefixRange } from '../../core/base/bytes.ts'
import { counted } from '../../core/base/counted.ts'
import type { BlockData } from '../../core/contracts/block-data.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Althing } from '../../blocks/althing.ts'
import { declared } from '../../blocks/declared.ts'
import { isKafkaUrl } from '../../engines/open/open-engine.ts'
import { BlobMover } from '../../server/migration/blob-mover.ts'
import { receiptsPrefix } from '../../server/migration/marker.ts'
import { print } from '../output.ts'

interface PartOptions
  extends Partial<
    Record<'replace' | 'dryRun' | 'cutOver' | 'json' | 'withoutTopics' | 'withoutBlobs', boolean>
  > {
  readonly to: string
  readonly prefix?: string
}

const range = { key: '\u0001', end: null }

/** Kafka and S3 hold no store, so only topics or blobs move there. */
export function holdsOnlyPart(url: string): boolean {
  return isKafkaUrl(url) || url.startsWith('s3:')
}

export async function migratePart(from: Althing, options: PartOptions): Promise<void> {
  const { prefix, withoutTopics, withoutBlobs } = options
  const flags = { '--prefix': prefix, '--without-topics': withoutTopics, '--without-blobs': withoutBlobs }
  for (const [flag, given] of Object.entries(flags))
    if (given !== undefined && given !== false)
      throw invalidArgument(flag, given, 'omitted when the target is Kafka or S3')
  await (isKafkaUrl(options.to) ? moveTopics : moveBlobs)(from, options)
}

async function moveTopics({ raw, world }: Althing, options: PartOptions): Promise<void> {
  const { dryRun = false, replace = false } = options
  if (!dryRun && options.cutOver !== true)
    throw refusal(
      'invalid-argument',
      'topics move to Kafka in one step: stop your applications, and add --cut-over',
    )
  const blocks: readonly (() => BlockData)[] = Object.values(declared('data'))
  for (const { prefix, advice } of blocks.flatMap((data) => data().offsetKeys ?? []))
    if ((await raw.range({ ...prefixRange(prefix), limit: 1, skipCount: true })).kvs.length > 0)
      throw refusal('conflict', `topics cannot move to Kafka: ${advice}`)
  const mover = declared('movers').log({ from: raw, to: raw, world, range, replace })
  const place = await declared('desk').pairedLog(options.to, world)
  const log = await place.openLog()
  try {
    const moved = await mover.handOver(log, dryRun)
    const topics = counted(moved.topics.length, 'topic')
    const text = dryRun
      ? `Would move ${topics}: ${moved.topics.join(', ')}\n`
      : `Moved ${topics} with ${counted(moved.messages ?? 0, 'message')}. From now on, open the store with the option log.\n`
    await print(options.json, moved, text)
  } finally {
    await Promise.all([mover.rest(), log.close()])
    await place.close()
  }
}

async function moveBlobs({ raw, world }: Althing, options: PartOptions): Promise<void> {
  const place = await declared('desk').pairedBlobs(options.to)
  const to = { range: raw.range.bind(raw), txn: raw.txn.bind(raw), openBlobs: () => place.openBlobs() }
  const mover = new BlobMover({ from: raw, to, world, range })
  try {
    const isResumed =
      (await raw.range({ ...prefixRange(receiptsPrefix), limit: 1, skipCount: true })).kvs.length > 0
    await mover.check(!isResumed && options.replace !== true)
    if (options.dryRun === true) {
      const { count, bytes } = await mover.count()
      return await print(options.json, { blobs: count, bytes }, `Would move ${counted(count, 'blob')}.\n`)
    }
    const { blobs, bytes } = await mover.pass(true)
    let next = 'To finish, stop your applications and run this command with --cut-over.'
    if (options.cutOver === true) {
      if ((await mover.pass(false)).differences > 0)
        throw refusal('conflict', 'blobs changed during the cut-over: stop all writers, and try again')
      await raw.txn({ then: [{ op: 'delete', ...prefixRange(receiptsPrefix) }] })
      next = 'From now on, open the store with the option blobs.'
    }
    await print(options.json, { blobs, bytes }, `Copied ${counted(blobs, 'blob')}. ${next}\n`)
  } finally {
    await mover.rest()
    await place.close()
  }
}
