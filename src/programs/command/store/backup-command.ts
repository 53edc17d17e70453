// `althing backup FILE` streams a consistent copy of a running cluster into one file.
import { existsSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Command } from 'commander'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { retry } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { writeBackupFile } from '../../backup/backup-file.ts'
import { reportBackup } from '../../../server/backup/report-backup.ts'
import { takeBackup } from '../../backup/take-backup.ts'
import type { NodeClient } from '../../../cluster/client/node-client.ts'
import type { GroupStatus } from '../../../cluster/node/node-status.ts'
import type { CalledNode } from '../../../cluster/operating/operator-links.ts'
import { credentialsOf } from '../../../engines/open/client-security.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { openNode, withNode } from '../../../cli/open-node.ts'
import { once, wholeNumber } from '../../../cli/arguments.ts'
import { leaderAmong } from '../../../server/diagnosis/member-answer.ts'
import { askMembers } from '../cluster/ask-members.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { freezeHomes } from './backup-homes.ts'
import { type BackupSource, type PartitionSource, planBackup, planPartition } from './backup-plan.ts'
import { exitCodeOf, formatGaps, formatTaken } from './format-backup.ts'
import { keepNewest, keptFileIn, nameIfIncomplete } from './kept-backups.ts'
import { print, write } from '../../../cli/output.ts'
import { countingProgress } from '../../../cli/progress.ts'
import { addressesOf, commandWorld, targetUrl } from '../../../cli/target.ts'
import { registerVerifyCommand } from './verify-command.ts'
import { openExistingShards } from '../../../engines/cluster/cluster-store.ts'
import { declaredAdapters } from '../../../blocks/declared-adapters.ts'
import type { TakenBackup } from '../../../server/backup/backup-types.ts'

const takes = {
  '<file>': 'file to write, or - for standard output; on PostgreSQL or with --exec, a new folder',
  '--group <name>': [
    'back up only this group, by name or number; the group default comes with topics, sharded stores and blobs',
    undefined,
    once,
  ],
  '--all': 'back up every group (the default)',
  '--keep <count>':
    'treat FILE as a folder: add a timestamped backup, verify it, and delete all but the newest COUNT',
  '--node <id>': 'read from this member where it has a replica (default: a ready follower)',
  '--without-access': 'leave out users, roles and tokens',
  '--without-messages': 'save the settings and offsets of topics, but not their messages',
  '--without-blobs': 'leave out blobs, including the contents of files',
  '--serializable': 'read without the leader, if the cluster has lost its quorum',
  '--exec <command>':
    'save the store and each home of its actors with this shell command, which gets $STORE_NAME, $STORE_URL and $STORE_FILE',
} as const

/** The options that apply only to a cluster's backup. */
const clusterFlags = [
  'group',
  'all',
  'keep',
  'node',
  'withoutAccess',
  'withoutMessages',
  'withoutBlobs',
  'serializable',
] as const

const callTimeoutMs = 30_000
/** Long enough to outlast an election. */
const leaderWait = { timeoutMs: 10_000, backoff: { minMs: 100, maxMs: 1_000 } }

export function registerBackupCommand(program: Command): void {
  const about = 'save a consistent copy of the store to a file, while it is in use'
  const command = addCommand(program, 'backup', { about, takes, run: backup })
  command.options.find(({ long }) => long === '--all')?.conflicts('group')
  registerVerifyCommand(command)
}

async function backup(options: Typed<typeof takes>): Promise<void> {
  const isPostgres = /^postgres(ql)?:/.test(options.url ?? process.env['ALTHING_URL'] ?? '')
  if (options.exec !== undefined || isPostgres) {
    const name = clusterFlags.find((each) => (options[each] ?? false) !== false)
    if (name === undefined) return await (await import('./backup-stores.ts')).backUpStores(options)
    const flag = `--${name.replace(/[A-Z]/, '-$&').toLowerCase()}`
    throw invalidArgument(flag, options[name], 'omitted on PostgreSQL and with --exec')
  }
  const world = commandWorld()
  const count = wholeNumber('--keep', options.keep)
  if (count === undefined) return void (await backupInto(world, options))
  if (options.file === '-') throw invalidArgument('file', '-', 'a folder if you give --keep')
  const file = await backupInto(world, { ...options, file: keptFileIn(options.file, world.clock.wallMs()) })
  const deleted = await keepNewest(file, count)
  if (options.json !== true) for (const each of deleted) await write(`Deleted ${each}\n`)
}

/** Chooses a replica for each group, streams the backup into the file, and resolves with the file's final name. */
async function backupInto(world: World, { file, ...options }: Typed<typeof takes>): Promise<string> {
  // The folder is not created here, since it may be the mount point of a missing disk.
  if (!existsSync(dirname(file)))
    throw refusal('not-found', `the folder ${dirname(file)} does not exist. Make it first, or mount it`)
  const url = await targetUrl(world, options)
  const node = wholeNumber('--node', options.node)
  const { serializable = false } = options
  const all = options.group === undefined
  const available = await availableSources(world, url)
  const sources = planBackup(available, { group: options.group, all: all && !serializable, node })
  const nodes = new Map<string, NodeClient>()
  const progress = countingProgress('Saving', options.json !== true && file !== '-', formatBytes)
  const nodeAt = async (address: string): Promise<CalledNode> => {
    nodes.set(address, nodes.get(address) ?? (await openNode(world, address, { timeoutMs: callTimeoutMs })))
    return waitingForLeaders(world, nodes.get(address) as NodeClient)
  }
  // Finds the node to read a further group from. The list is fetched late, to include a topic created just before.
  let replicas: readonly PartitionSource[] | undefined
  const nodeOf = async (group: number): Promise<CalledNode | undefined> => {
    replicas ??= await replicasOf(world, url, nodeAt, serializable)
    const replica = planPartition(replicas, group, node)
    return replica && (await nodeAt(replica.address))
  }
  try {
    const groups = []
    for (const { group, address } of sources) {
      const newest = serializable ? await nodeOf(group) : undefined
      groups.push({ group, node: newest ?? (await nodeAt(address)) })
    }
    const client = { endpoints: addressesOf(url), credentials: credentialsOf({}), timeoutMs: callTimeoutMs }
    const bytes = takeBackup({
      groups,
      all,
      takenAtMs: world.clock.wallMs(),
      withoutAccess: options.withoutAccess === true,
      withoutMessages: options.withoutMessages === true,
      withoutBlobs: options.withoutBlobs === true,
      nodeOf,
      openSharded: (name) => openExistingShards(world, client, name, declaredAdapters()),
      serializable,
      prepare: serializable ? undefined : (freeze) => freezeHomes({ world, client, sources, all }, freeze),
      onProgress: progress.show,
    })
    const taken = await save(file, bytes)
    progress.end()
    const isRecorded = await record(world, url, taken)
    const saved = options.keep === undefined ? file : await nameIfIncomplete(file, taken.manifest)
    if (file !== '-') await print(options.json, { file: saved, ...taken }, formatTaken(saved, taken))
    else process.stderr.write(formatGaps(taken.manifest))
    if (!isRecorded)
      process.stderr.write(
        'althing: the backup was saved, but the cluster could not record it as its latest backup\n',
      )
    process.exitCode = exitCodeOf(taken.manifest)
    return saved
  } finally {
    progress.end()
    for (const node of nodes.values()) node.close()
  }
}

/** Retries the two calls that need a group's leader, while that is being elected. */
function waitingForLeaders(world: World, node: NodeClient): CalledNode {
  const mayRepeat = (error: unknown) => isAlthingError(error, 'unavailable')
  return {
    operate: (name, argument) =>
      name === 'backup.begin' || name === 'backup.partition'
        ? retry(world, () => node.operate(name, argument), { ...leaderWait, mayRepeat })
        : node.operate(name, argument),
  }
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

/** Lists the stores' groups of which each reachable member has a replica. */
async function availableSources(world: World, url: string): Promise<BackupSource[]> {
  const answers = await askMembers(world, url)
  const offers = await Promise.all(
    answers.map(async ({ id, address, status }): Promise<BackupSource[]> => {
      if (status === undefined) return []
      const groups = (await withNode(world, address, (node) =>
        node.operate('backup.list'),
      )) as unknown as BackupSource[]
      const { role, isReady } = status
      return groups.map(({ group, name }) => ({ group, name, node: id, address, role, isReady }))
    }),
  )
  return offers.flat()
}

/** Lists the replicas of all groups on the reachable members. */
async function replicasOf(
  world: World,
  url: string,
  nodeAt: (address: string) => Promise<CalledNode>,
  withLogs: boolean,
): Promise<PartitionSource[]> {
  const replicas: PartitionSource[] = []
  for (const { id: node, address, status } of await askMembers(world, url)) {
    if (status === undefined) continue
    const client = await nodeAt(address)
    const groups = (await client.operate('node.groups')) as unknown as GroupStatus[]
    const logs = groups.map(({ id }) => id)
    const ends = (withLogs ? await client.operate('backup.list', { logs }) : []) as Partial<PartitionSource>[]
    for (const { id, appliedIndex } of groups)
      replicas.push({ ...ends.find(({ group }) => group === id), group: id, node, address, appliedIndex })
  }
  return replicas
}

/** Records the backup, so that its age can be monitored. Only one of the default store with a quorum counts. */
async function record(world: World, url: string, taken: TakenBackup): Promise<boolean> {
  const defaultStore = taken.groups.find(({ group }) => group === 1)
  if (defaultStore === undefined || taken.manifest.serializable) return true
  try {
    const leader = leaderAmong(await askMembers(world, url))
    if (leader === undefined) return false
    await withNode(world, leader.address, (node) => reportBackup(node, taken))
    return true
  } catch {
    return false
  }
}
