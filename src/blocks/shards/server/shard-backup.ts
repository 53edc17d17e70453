// How sharded stores are saved to a backup file, verified, described and restored.
import type { SectionKind } from '../../../cluster/backup/backup-format.ts'
import { answerFields } from '../../../cluster/operating/call-fields.ts'
import type { CalledNode } from '../../../cluster/operating/operator-links.ts'
import { assert } from '../../../core/base/assert.ts'
import { AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type { FileMarks } from '../../../core/contracts/file-marks.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { chunksOf, endBackup, readOf, section, wholeIn } from '../../../server/backup/backup-sections.ts'
import type { BackupWriter } from '../../../server/backup/backup-writer.ts'
import type { BlockBackup } from '../../../server/backup/block-backup.ts'
import {
  type ListedShards,
  ShardsTally,
  shardMapsIn,
  storeBlocks,
  type BackupShards,
  type SavedShards,
} from './backup-shards.ts'
import { planShards } from './restore-shards.ts'
import { shardSource } from './shard-backup-source.ts'
import type { TakeBackupOptions } from '../../../server/backup/backup-types.ts'

declare module '../../../cluster/backup/backup-format.ts' {
  interface SectionHeads {
    readonly shards: BackupShards
  }
}

declare module '../../../server/backup/backup-types.ts' {
  interface TakenBackup {
    readonly shards?: readonly SavedShards[]
  }
  interface VerifiedBackup {
    readonly shards: readonly SavedShards[]
    /** What each sharded store holds of the files block, by the store's name. */
    readonly shardFiles: ReadonlyMap<string, FileMarks>
  }
}

/** A sharded store's section of a backup. Each `data` block is a list of keys. See `backup-shards.ts`. */
export const shardSection: SectionKind<'shards'> = { type: 'shards', code: 8, format: 3 }

export const shardBackup: BlockBackup = {
  ...shardSource,
  section: shardSection,
  describe: ({ shards = [] }) => ({
    holds: shards.map(
      ({ store, revision, keys }) => `  sharded store ${store}: revision ${revision}, ${keys} keys`,
    ),
    lacks: shards.flatMap(({ store, lacking }) =>
      lacking.map((shard) => ({
        part: `shard ${shard} of ${store}`,
        effect: `Shard ${shard} of ${store} is not in the backup. It is restored empty.`,
      })),
    ),
  }),
  storesIn: ({ shards }) => shards.map(({ store }) => store),
  savedIn: ({ shards }) => ({ shards }),
  // Sharded stores are restored only together with group 1, which holds their maps.
  restoredFrom: ({ shards }, group) => ({ shards: group === 1 ? shards : [] }),
  save({ answer }, options) {
    const listed = (answer['shards'] ?? []) as ListedShards[]
    if (listed.length === 0) return undefined
    return {
      format: shardSection.format,
      async *write(writer) {
        const shards: SavedShards[] = []
        for (const each of listed) shards.push(yield* saveStore(writer, each, options))
        return { shards }
      },
    }
  },
  check(fileName) {
    const tallies: ShardsTally[] = []
    return {
      open(head) {
        if (head.type !== 'shards') return undefined
        const tally = new ShardsTally(head.shards)
        tallies.push(tally)
        return { name: `sharded store ${head.shards.store}`, add: (data) => tally.add(data) }
      },
      finish(defaultStore) {
        const shards = tallies.map(({ saved }) => saved)
        if (defaultStore !== undefined)
          readOf(fileName, 'group 1 (the default store)', () => assertSaved(defaultStore.state, shards))
        return { shards, shardFiles: new Map(tallies.map(({ saved, files }) => [saved.store, files])) }
      },
    }
  },
  plan: planShards,
}

/** Saves a store through a client. A `serializable` backup reads one replica per shard, which needs no quorum. */
async function* saveStore(
  writer: BackupWriter,
  listed: ListedShards,
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], SavedShards, undefined> {
  const { nodeOf = async () => options.groups[0]?.node, serializable = false } = options
  const { store } = listed
  const groups = serializable ? listed.groups : []
  const replicas = new Map<number, CalledNode>()
  for (const group of groups) {
    const node = await nodeOf(group)
    if (node !== undefined) replicas.set(group, node)
  }
  const head = { store, lacking: groups.filter((group) => !replicas.has(group)) }
  const tally = new ShardsTally(head)
  async function* chunks(): ReturnType<typeof chunksOf> {
    for await (const data of serializable ? replicaBlocks(replicas) : clientBlocks(listed, options)) {
      tally.add(data)
      yield [data, 'data']
    }
  }
  try {
    yield* section(writer, shardSection, head, chunks(), options)
  } catch (error) {
    const cause = asAlthingError(error)
    const part = `sharded store ${store}`
    const advice =
      cause.code === 'compacted'
        ? 'It changed too much during the backup, or a shard was split or merged: try again'
        : 'Try again. If replicas are permanently lost, --serializable saves what is left'
    throw new AlthingError(cause.code, `${part} cannot be read: ${cause.message}. ${advice}`, { cause })
  }
  return tally.saved
}

async function* clientBlocks(
  listed: ListedShards,
  { openSharded }: TakeBackupOptions,
): AsyncGenerator<Uint8Array> {
  assert(openSharded !== undefined, 'a backup of sharded stores needs a way to open them')
  const store = await openSharded(listed.store)
  try {
    yield* storeBlocks(store, listed)
  } finally {
    await store.close()
  }
}

async function* replicaBlocks(replicas: ReadonlyMap<number, CalledNode>): AsyncGenerator<Uint8Array> {
  for (const [group, node] of replicas) {
    const id = wholeIn(answerFields(await node.operate('backup.shard', { group })))('id')
    try {
      for await (const [data] of chunksOf(node, id)) yield data
    } finally {
      await endBackup(node, id)
    }
  }
}

function assertSaved(defaultStore: StoreState, shards: readonly SavedShards[]): void {
  for (const { settings } of shardMapsIn(defaultStore))
    if (!shards.some(({ store }) => store === settings.name))
      throw new Error(
        `the backup's metadata lists the sharded store ${settings.name}, which the backup lacks`,
      )
}
