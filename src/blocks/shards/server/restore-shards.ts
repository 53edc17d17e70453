// Restores sharded stores from a backup, by building the first snapshot of each shard that this node hosts.
import { BTree } from '../../../core/base/btree.ts'
import { isConvergent } from '../../../core/contracts/shards.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { ShardKeys } from '../model/shard-keys.ts'
import { type MappedShard, type ShardMap, ShardFinder } from '../model/shard-map.ts'
import { ShardModel } from '../model/shard-model.ts'
import { shardSnapshot } from '../model/shard-snapshot.ts'
import { CopyState } from '../../../protocols/convergent/copy-state.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { BlockRestore, ReadAgain, RestoreStart } from '../../../server/backup/block-backup.ts'
import { cacheBytesDefault } from '../../../cluster/state/cache-shares.ts'
import { KeySpill } from '../../../cluster/state/key-spill.ts'
import type { GroupBeginning } from '../../../cluster/storage/group-beginning.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import type { NodeStorage } from '../../../cluster/storage/node-storage.ts'
import { beginWith, replaceJson, restoredState } from '../../../server/backup/restored-state.ts'
import { fileIdentityKey } from '../../../core/contracts/file-marks.ts'
import { keysInBlock, shardMapsIn } from './backup-shards.ts'
import { positionOf } from '../model/division.ts'
import { shardsPrefix } from './shard-catalog.ts'
import type { ScratchKeys } from '../../../server/backup/backup-types.ts'

/** A sharded store of the new cluster. */
interface RestoredShards {
  readonly map: ShardMap
  /** The revision at which the clocks of the store's shards start. */
  readonly revision: number
  /** The first id that a shard gives to a client session. */
  readonly nextSession: number
  /** Whether the backup has the contents of files. If not, the file store's identity is left out. */
  readonly hasFileBytes: boolean
  /** The number of keys in all shards. */
  readonly keyCount: number
  readonly scratch: ScratchKeys | undefined
}

/** Builds the initial state of one shard. */
interface ShardBuilder {
  add(kv: KeyValue): void
  makeRoom?(): Promise<unknown>
  snapshot(): Iterable<Uint8Array>
}

/** The writer id for all writes before the backup. No node has this id. */
const restoredWriter = 0

/** Returns the saved map without its unfinished transfers. Their keys stay with the shard that served them. */
function restoredMap(map: ShardMap, revision: number): ShardMap {
  const shards = map.shards.filter(({ spans }) => spans.length > 0)
  return { ...map, shards, transfers: [], forgottenRevision: revision }
}

function orderedBuilder(store: RestoredShards, shard: MappedShard): ShardBuilder {
  const { map, revision, nextSession, keyCount, scratch } = store
  const { spans, epoch, since } = shard
  const model = new ShardModel({ sessions: new BTree(), nextSession, uses: 0 })
  model.clock = revision
  model.keys = new ShardKeys({ by: map.settings.by, spans, epoch, since, hasStrangers: false }, revision)
  const { keys } = model
  // Keys that outgrow the cache go to a scratch file, sized for all keys at the mean size so far.
  const spill = new KeySpill(keys, cacheBytesDefault, async () =>
    scratch?.((keyCount * keys.versionBytes) / keys.versions.size),
  )
  return {
    makeRoom: () => spill.spillIfNeeded(),
    add(kv) {
      // Replicas that were read without a quorum may disagree on which shard has a key. The newest wins.
      if (kv.modRevision > (model.keys.get(kv.key)?.modRevision ?? 0)) model.keys.place(kv)
    },
    snapshot: () => shardSnapshot(model),
  }
}

function convergentBuilder({ map }: RestoredShards): ShardBuilder {
  const state = new CopyState()
  const keepsSiblings = map.settings.conflicts === 'keep-siblings'
  return {
    add({ key, value, modRevision }) {
      const known = state.get(key)?.versions ?? []
      // Siblings come after the newest version, and each needs a distinct stamp.
      const stamp = Math.min(modRevision, (known.at(-1)?.stamp ?? Number.POSITIVE_INFINITY) - 1)
      const versions = [...known, { writer: restoredWriter, stamp, value, after: [] }]
      const seen = new Map([[restoredWriter, known[0]?.stamp ?? stamp]])
      state.set(key, { seen, versions, keepsSiblings })
      state.hearOf(restoredWriter, stamp)
    },
    snapshot() {
      state.know(state.top)
      return state.snapshot()
    },
  }
}

/** Plans the restore. `own` is the saved group 1, which has the maps. `bumpRevision` is added to every revision. */
export function planShards({ backup, own, bumpRevision }: RestoreStart): BlockRestore {
  const { nextSession } = restoredState(own.state, bumpRevision).sessions
  const shards = shardMapsIn(own.state).map((map) => {
    const saved = backup.shards.find(({ store }) => store === map.settings.name)
    const revision = Math.max(1, saved?.revision ?? 0, ...map.shards.map(({ since }) => since)) + bumpRevision
    const hasFileBytes = backup.shardFiles.get(map.settings.name)?.hasBytes === true
    return {
      map: restoredMap(map, revision),
      revision,
      nextSession,
      hasFileBytes,
      keyCount: saved?.keys ?? 0,
      scratch: backup.scratch,
    }
  })
  const ids = new Set(shards.flatMap(({ map }) => map.shards.map(({ id }) => id)))
  return {
    restores: ({ id }) => ids.has(id),
    adjust({ id, state }) {
      if (id !== 1) return state
      const current = state.keys.current.clone()
      for (const { map } of shards) replaceJson(current, shardsPrefix + map.settings.name, () => map)
      return { ...state, keys: { ...state.keys, current } }
    },
    writeGroups: (storage, groups, readAgain) => restoreShards(storage, shards, groups, readAgain),
  }
}

/** Builds this node's shards one store at a time: in memory, or in the scratch folder for large ordered ones. */
async function restoreShards(
  storage: NodeStorage,
  shards: readonly RestoredShards[],
  shardGroups: ReadonlyMap<GroupId, GroupBeginning>,
  readAgain: ReadAgain | undefined,
): Promise<void> {
  const remaining = new Map(shards.map((each) => [each.map.settings.name, each]))
  const builders = new Map<GroupId, ShardBuilder>()
  let finder: ShardFinder | undefined
  for await (const part of remaining.size === 0 ? [] : (readAgain?.() ?? [])) {
    // A store's section is a `shards` head and its `data` blocks. Any other part ends it.
    const store = part.type === 'shards' ? remaining.get(part.shards.store) : undefined
    if (store !== undefined) {
      finder = new ShardFinder(store.map)
      for (const shard of store.map.shards)
        if (shardGroups.has(shard.id))
          builders.set(
            shard.id,
            isConvergent(shard.replication) ? convergentBuilder(store) : orderedBuilder(store, shard),
          )
    } else if (finder !== undefined && part.type === 'data') {
      const keepsIdentity = remaining.get(finder.map.settings.name)?.hasFileBytes === true
      const kvs = keysInBlock(part.data).kvs.filter(({ key }) => keepsIdentity || key !== fileIdentityKey)
      for (const kv of kvs) builders.get(finder.at(positionOf(finder.map.settings.by, kv.key)).id)?.add(kv)
      for (const builder of builders.values()) await builder.makeRoom?.()
    } else if (finder !== undefined) {
      for (const [id, builder] of builders) {
        const beginning = shardGroups.get(id) as GroupBeginning
        await beginWith(await storage.createGroup(id, beginning), beginning, builder.snapshot())
      }
      remaining.delete(finder.map.settings.name)
      builders.clear()
      finder = undefined
    }
  }
  if (remaining.size > 0)
    throw new AlthingError(
      'corrupt',
      'sharded stores are missing from the backup file, which changed after it was verified',
    )
}
