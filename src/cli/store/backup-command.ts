import { existsSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Command } from 'commander'
import { formatBytes } from '../../contracts/byte-size.ts'
import { invalidArgument, refusal } from '../../contracts/errors.ts'
import type { Store } from '../../contracts/store.ts'
import type { World } from '../../contracts/world.ts'
import { writeBackupFile } from '../../engines/cluster/backup/backup-file.ts'
import { type TakenBackup, takeBackup } from '../../engines/cluster/backup/take-backup.ts'
import type { NodeClient } from '../../engines/cluster/node-client.ts'
import type { GroupStatus } from '../../engines/cluster/node-status.ts'
import { credentialsOf } from '../../node/client-security.ts'
import { quietWorld } from '../../node/open-engine.ts'
import { openShardedStore } from '../../shards/open-sharded-store.ts'
import { openNode } from '../open-node.ts'
import { once, wholeNumber } from '../arguments.ts'
import { leaderAmong } from '../../node/diagnosis/member-answer.ts'
import { askMembers } from '../cluster/ask-members.ts'
import { addCommand, type Typed } from '../command-form.ts'
import { type BackupSource, type PartitionSource, planBackup, planPartition } from './backup-plan.ts'
import { formatLacking, formatLostBlocks, formatMissing, formatTaken } from './format-backup.ts'
import { keepNewest, keptFileIn } from './kept-backups.ts'
import { print, write } from '../output.ts'
import { countingProgress } from '../progress.ts'
import { addressesOf, commandWorld, targetUrl } from '../target.ts'
import { registerVerifyCommand } from './verify-command.ts'

const takes = {
  '<file>': 'file to write, or - for standard output',
  '--group <name>': [
    'a group by name or number (default: the store, 1, with topics, sharded stores and blobs)',
    undefined,
    once,
  ],
  '--all': 'every group',
  '--keep <count>':
    'FILE is a folder: add a backup named by its time, verify it, and delete all but the newest COUNT',
  '--node <id>': 'read from this member (default: a ready follower)',
  '--without-access': 'leave out users, roles and tokens',
  '--without-messages': 'save the settings and offsets of topics, but not their messages',
  '--without-blobs': 'leave out blobs, and with them the bytes of files',
  '--serializable': 'read without the leader, if the cluster has lost its quorum',
} as const

const callTimeoutMs = 30_000

/** `althing backup FILE` and `althing backup verify FILE` */
export function registerBackupCommand(program: Command): void {
  const about = 'save a consistent copy of the store to a file, while the cluster runs'
  const command = addCommand(program, 'backup', { about, takes, run: backup })
  command.options.find(({ long }) => long === '--all')?.conflicts('group')
  registerVerifyCommand(command)
}

async function backup(options: Typed<typeof takes>): Promise<void> {
  const world = commandWorld()
  const count = wholeNumber('--keep', options.keep)
  if (count === undefined) return await backupInto(world, options)
  if (options.file === '-') throw invalidArgument('file', '-', 'a folder if you give --keep')
  const file = keptFileIn(options.file, world.clock.wallMs())
  await backupInto(world, { ...options, file })
  const deleted = await keepNewest(file, count)
  if (options.json !== true) for (const each of deleted) await write(`Deleted ${each}\n`)
}

async function backupInto(world: World, { file, ...options }: Typed<typeof takes>): Promise<void> {
  // It is not made here: it may be a disk that is not mounted.
  if (!existsSync(dirname(file)))
    throw refusal('not-found', `the folder ${dirname(file)} does not exist. Make it first, or mount it`)
  const url = await targetUrl(world, options)
  const node = wholeNumber('--node', options.node)
  const sources = planBackup(await offersOf(world, url), {
    group: options.group,
    all: options.all === true,
    node,
  })
  const nodes = new Map<string, NodeClient>()
  const progress = countingProgress('Saving', options.json !== true && file !== '-', formatBytes)
  const nodeAt = async (address: string): Promise<NodeClient> => {
    nodes.set(address, nodes.get(address) ?? (await openNode(world, address, { timeoutMs: callTimeoutMs })))
    return nodes.get(address) as NodeClient
  }
  // Asked after the stores were read, so that a topic made just before is there.
  let copies: readonly PartitionSource[] | undefined
  const nodeOf = async (group: number): Promise<NodeClient | undefined> => {
    copies ??= await copiesOf(world, url, nodeAt)
    const copy = planPartition(copies, group, node)
    return copy && (await nodeAt(copy.address))
  }
  try {
    for (const { address } of sources) await nodeAt(address)
    const bytes = takeBackup({
      groups: sources.map(({ group, address }) => ({ group, node: nodes.get(address) as NodeClient })),
      takenAtMs: world.clock.wallMs(),
      withoutAccess: options.withoutAccess === true,
      withoutMessages: options.withoutMessages === true,
      withoutBlobs: options.withoutBlobs === true,
      nodeOf,
      openSharded: (name) => openSharded(world, url, name),
      serializable: options.serializable === true,
      onProgress: progress.show,
    })
    const taken = await save(file, bytes)
    progress.end()
    const isRecorded = await record(world, url, taken)
    if (file !== '-') await print(options.json, { file, ...taken }, formatTaken(file, taken))
    else
      process.stderr.write(
        formatMissing(taken.missing) + formatLacking(taken.shards) + formatLostBlocks(taken.blocks),
      )
    if (!isRecorded) process.stderr.write('althing: the cluster could not record this backup\n')
  } finally {
    progress.end()
    for (const node of nodes.values()) node.close()
  }
}

function openSharded(world: World, url: string, name: string): Promise<Store> {
  const cluster = { endpoints: addressesOf(url), credentials: credentialsOf({}), timeoutMs: callTimeoutMs }
  return openShardedStore(world, { ...cluster, shards: { name }, mustExist: true })
}

async function save(
  file: string,
  bytes: AsyncGenerator<Uint8Array[], TakenBackup, undefined>,
): Promise<TakenBackup> {
  if (file !== '-') {
    const { disk } = quietWorld(dirname(file))
    return writeBackupFile(disk, basename(file), bytes)
  }
  for (;;) {
    const next = await bytes.next()
    if (next.done === true) return next.value
    for (const chunk of next.value) await write(chunk)
  }
}

/** The groups that each member which answers has a copy of. */
async function offersOf(world: World, url: string): Promise<BackupSource[]> {
  const answers = await askMembers(world, url)
  const offers = await Promise.all(
    answers.map(async ({ id, address, status }): Promise<BackupSource[]> => {
      if (status === undefined) return []
      const client = await openNode(world, address)
      try {
        const groups = (await client.operate('backup.list')) as unknown as BackupSource[]
        const { role, isReady } = status
        return groups.map(({ group, name }) => ({ group, name, node: id, address, role, isReady }))
      } finally {
        client.close()
      }
    }),
  )
  return offers.flat()
}

/** The copies of all groups on the members that answer. */
async function copiesOf(
  world: World,
  url: string,
  nodeAt: (address: string) => Promise<NodeClient>,
): Promise<PartitionSource[]> {
  const copies: PartitionSource[] = []
  for (const { id: node, address, status } of await askMembers(world, url)) {
    if (status === undefined) continue
    const groups = (await (await nodeAt(address)).operate('node.groups')) as unknown as GroupStatus[]
    copies.push(...groups.map(({ id, appliedIndex }) => ({ group: id, node, address, appliedIndex })))
  }
  return copies
}

/** So that the age of the last backup can be watched. A backup that is not of the cluster's own store, or not from a quorum, does not count. */
async function record(world: World, url: string, taken: TakenBackup): Promise<boolean> {
  const own = taken.groups.find(({ group }) => group === 1)
  if (own === undefined || taken.manifest.serializable) return true
  try {
    const leader = leaderAmong(await askMembers(world, url))
    if (leader === undefined) return false
    const client = await openNode(world, leader.address)
    try {
      await client.operate('backup.record', { revision: own.revision, bytes: taken.bytes })
    } finally {
      client.close()
    }
    return true
  } catch {
    return false
  }
}
