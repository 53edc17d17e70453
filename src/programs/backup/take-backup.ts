import { answerFields } from '../../cluster/operating/call-fields.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import {
  type BackupGroup,
  type BackupManifest,
  groupSection,
  oldestFormat,
} from '../../cluster/backup/backup-format.ts'
import { gapsOf, withGaps } from './backup-gaps.ts'
import type { ListedGroup } from '../../cluster/backup/backup-source.ts'
import { BackupWriter } from '../../server/backup/backup-writer.ts'
import type { BegunStore, BlockSaving } from '../../server/backup/block-backup.ts'
import { chunksOf, endBackup, section, unreadable, wholeIn } from '../../server/backup/backup-sections.ts'
import { declaredBackups } from './declared-backups.ts'
import type { TakeBackupOptions, TakenBackup } from '../../server/backup/backup-types.ts'

/** How often the open backups are touched, since a node closes one that is idle for a minute. */
const touchEveryParts = 8

/**
 * Streams a backup from the nodes while they serve, as fast as the caller reads. Each group is saved at a revision of
 * its own, at or after the call. After a rejection, the bytes so far are not a complete backup.
 *
 * The blocks' data belongs to group 1, which lists it, and is read after all stores.
 */
export async function* takeBackup(
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], TakenBackup, undefined> {
  const open = new Set<BegunStore>()
  const parts = takeParts(options, open)
  try {
    for (let count = 1; ; count++) {
      const next = await parts.next()
      if (next.done === true) return next.value
      yield next.value
      if (count % touchEveryParts === 0)
        for (const { node, id } of open) await node.operate('backup.touch', { id })
    }
  } finally {
    await parts.return(undefined as never)
    for (const { node, id } of open) await endBackup(node, id)
  }
}

/** Writes the requested stores, with `all` also those that they list, then the blocks' data, and last the gaps. */
async function* takeParts(
  options: TakeBackupOptions,
  open: Set<BegunStore>,
): AsyncGenerator<Uint8Array[], TakenBackup, undefined> {
  const writer = new BackupWriter()
  const { all: wantsAll = false } = options
  const stores: OpenStore[] = []
  const frozen = new Map<number | string, OpenStore>()
  const prepareGaps = await options.prepare?.(async (group) => {
    const node = options.groups.find((saving) => saving.group === group)?.node
    if (node === undefined || frozen.has(group))
      throw new AlthingError('conflict', `group ${group} cannot be saved in step with two main stores`)
    const begun = await begin(node, group, options, { joint: true })
    frozen.set(group, begun)
    open.add(begun)
  })
  for (const { group, node } of options.groups)
    stores.push(
      yield* takeStore({ writer, open, first: stores[0], frozen: frozen.get(group) }, node, group, options),
    )
  const [first] = stores
  if (first === undefined) throw new AlthingError('invalid-argument', 'there is no group to back up')
  const listedGroups = stores.flatMap(({ groups = [] }) => groups)
  for (const { group, isStore } of wantsAll ? listedGroups : []) {
    if (!isStore || stores.some((saving) => saving.group.group === group)) continue
    const node = options.nodeOf === undefined ? options.groups[0]?.node : await options.nodeOf(group)
    if (node !== undefined) stores.push(yield* takeStore({ writer, open, first }, node, group, options))
  }
  const manifest = manifestOf(first, options)
  const groups = stores.map(({ group }) => group)
  const saved = { manifest, groups }
  for (const saving of stores.flatMap(({ savings }) => savings))
    if (saving.write !== undefined) Object.assign(saved, yield* saving.write(writer))
  const lacks = gapsOf(saved, {
    groups: listedGroups,
    wantsAll,
    elsewhere: stores.flatMap((saving) => saving.elsewhere),
  })
  lacks.push(...(prepareGaps ?? []))
  yield writer.end(options.padding, lacks)
  return { ...saved, manifest: withGaps(manifest, lacks), bytes: writer.bytes }
}

interface StoreWriting {
  readonly writer: BackupWriter
  /** The backups that stay open on their nodes, because blocks still read from them. */
  readonly open: Set<BegunStore>
  /** The first store of this backup, unless this one is the first. */
  readonly first: OpenStore | undefined
  /** This store's backup, if `prepare` has begun it already. */
  readonly frozen?: OpenStore | undefined
}

async function* takeStore(
  { writer, open, first, frozen }: StoreWriting,
  node: CalledNode,
  wanted: number | string,
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], OpenStore, undefined> {
  const begun =
    frozen ??
    (await begin(node, wanted, options).catch((error: unknown) => {
      const name = first?.groups?.find(({ group }) => group === wanted)?.name ?? wanted
      throw isAlthingError(error, 'unavailable') ? unreadable(`group ${name}`, error) : error
    }))
  const staysOpen = begun.savings.some((each) => each.staysOpen)
  if (staysOpen) open.add(begun)
  else open.delete(begun)
  // A node that restarted without a quorum may not know the name.
  const { name } = first?.groups?.find(({ group }) => group === begun.group.group) ?? begun.group
  const group = { ...begun.group, name }
  try {
    if (first === undefined) yield writer.begin(manifestOf(begun, options), formatOf(begun))
    else if (first.origin.clusterId !== begun.origin.clusterId)
      throw new AlthingError('incompatible-peer', 'the groups to back up belong to different clusters')
    yield* section(writer, groupSection, group, chunksOf(node, begun.id), options)
  } finally {
    if (!staysOpen) await endBackup(node, begun.id)
  }
  return { ...begun, group }
}

function formatOf({ savings }: OpenStore): number {
  return Math.max(oldestFormat, ...savings.flatMap(({ format }) => format ?? []))
}

/** A store whose backup a node has begun. `savings` are the blocks' additions, and `groups` those that it lists. */
interface OpenStore extends BegunStore {
  readonly origin: Pick<BackupManifest, 'clusterId' | 'node' | 'version'>
  readonly group: BackupGroup
  readonly savings: readonly BlockSaving[]
  readonly groups: readonly ListedGroup[] | undefined
  readonly elsewhere: readonly string[]
}

async function begin(
  node: CalledNode,
  group: number | string,
  options: TakeBackupOptions,
  more: { joint?: true } = {},
): Promise<OpenStore> {
  const { withoutAccess = false, serializable = false } = options
  const answer = answerFields(
    await node.operate('backup.begin', { group, withoutAccess, serializable, ...more }),
  )
  const integer = wholeIn(answer)
  const store = { node, id: integer('id'), answer }
  return {
    ...store,
    savings:
      integer('group') === 1 ? declaredBackups().flatMap((each) => each.save(store, options) ?? []) : [],
    groups: answer['groups'] as ListedGroup[] | undefined,
    elsewhere: (answer['elsewhere'] ?? []) as string[],
    origin: {
      clusterId: String(answer['clusterId']),
      node: integer('node'),
      version: String(answer['version']),
    },
    group: {
      group: integer('group'),
      name: String(answer['name']),
      revision: integer('revision'),
      compactRevision: integer('compactRevision'),
      index: integer('index'),
      keys: integer('keys'),
      leases: integer('leases'),
    },
  }
}

function manifestOf({ origin, savings }: OpenStore, options: TakeBackupOptions): BackupManifest {
  const { takenAtMs, withoutAccess = false, serializable = false, withoutMessages = false } = options
  return {
    ...origin,
    takenAtMs: Math.round(takenAtMs),
    withoutAccess,
    serializable,
    ...(withoutMessages && { withoutMessages }),
    ...savings.reduce<Partial<BackupManifest>>((all, each) => Object.assign(all, each.manifest), {}),
  }
}
