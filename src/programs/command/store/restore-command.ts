// `althing restore FILE` creates the data folders of a new cluster from a backup.
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Command } from 'commander'
import { AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { partsOf } from '../../backup/declared-backups.ts'
import { clusterNameOf, newClusterId, planRestore } from '../../backup/restore-backup.ts'
import { readBackup } from '../../backup/backup-reader.ts'
import { verifyBackup } from '../../backup/verify-backup.ts'
import { bumpRevisionDefault } from '../../../server/backup/restored-state.ts'
import { tlsOf } from '../../../engines/open/client-security.ts'
import { storeDirectory } from '../../../engines/open/data-folder.ts'
import { quietWorld } from '../../../engines/open/open-engine.ts'
import { consensusProtocols } from '../../../protocols/consensus.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, required, type Typed } from '../../../cli/command-form.ts'
import { formatGaps, formatRestored, formatParts } from './format-backup.ts'
import { parseMembers } from '../cluster/node-command.ts'
import { memberAt } from '../cluster/own-place.ts'
import { print } from '../../../cli/output.ts'
import { withSlowProgress } from '../../../cli/progress.ts'
import { makeFolder } from './restored-folder.ts'
import { withScratchKeys } from './scratch-keys.ts'
import { bytesOfFile } from './verify-command.ts'
import type { ScratchKeys } from '../../../server/backup/backup-types.ts'

const takes = {
  '<file>': 'backup file, or - for standard input',
  '--data <folder>': ['parent folder; each member gets a folder node-ID in it', required],
  '--members <list>': ['members of the new cluster: 1=127.0.0.1:7401,2=127.0.0.1:7402', required],
  '--cluster <name>': 'name of the new cluster (default: the old name)',
  '--protocol <name>': [
    'consensus protocol of the new cluster; it may differ from the old one',
    'raft',
    consensusProtocols,
  ],
  '--cluster-id <id>':
    'full id of the new cluster, needed to restore on several machines; use a new one for each restore',
  '--id <number>': 'create only the folder of this member; needs --cluster-id',
  '--advertise <address>':
    'instead of --id: restore the member with this address into --data itself, for `althing node --advertise`',
  '--group <number>': 'restore this group of the backup as the store of the new cluster',
  '--bump-revision <number>': [
    'add this number to the restored revision, so that fencing tokens issued after the backup are not reused',
    String(bumpRevisionDefault),
  ],
  '--blobs-elsewhere':
    'confirm that file contents are stored outside the backup, and that the old store will no longer use them',
  '--json': 'print one JSON object',
} as const

type RestoreOptions = Typed<typeof takes>

export function registerRestoreCommand(program: Command): void {
  const about = 'create the data folders of a new cluster from a backup'
  addCommand(program, 'restore', { about, isLocal: true, takes, run: restore })
}

/** Restores from a file. Standard input is saved to a file first, because the backup is read several times. */
async function restore(options: RestoreOptions): Promise<void> {
  if (options.file !== '-')
    return await withScratchKeys((scratch) => restoreFile(options, options.file, scratch))
  await mkdir(options.data, { recursive: true })
  const folder = await mkdtemp(join(options.data, 'input-'))
  try {
    const file = join(folder, 'backup')
    await writeFile(file, process.stdin)
    await withScratchKeys((scratch) => restoreFile({ ...options, file }, 'standard input', scratch))
  } finally {
    await rm(folder, { recursive: true })
  }
}

/** Verifies the backup, plans the new cluster, and makes its folders. `name` is what errors call the backup. */
async function restoreFile(
  { file, ...options }: RestoreOptions,
  name: string,
  scratch: ScratchKeys,
): Promise<void> {
  const { timers, random } = quietWorld('.')
  const members = parseMembers(options.members)
  const tls = tlsOf({})
  const localMembers = membersToMake(members, options)
  const backup = await withSlowProgress(timers, 'Reading the backup', options.json !== true, () =>
    verifyBackup(bytesOfFile(file), name, scratch),
  )
  const oldClusterId = backup.manifest.clusterId
  const clusterId = options.clusterId ?? newClusterId(options.cluster ?? clusterNameOf(oldClusterId), random)
  if (clusterId === oldClusterId)
    throw invalidArgument('--cluster-id', clusterId, 'different from the id of the old cluster')
  const plan = planRestore(backup, {
    members,
    protocol: options.protocol,
    bumpRevision: wholeNumber('--bump-revision', options.bumpRevision, 0),
    group: wholeNumber('--group', options.group),
    blobsElsewhere: options.blobsElsewhere === true,
  })
  const { data, advertise, protocol } = options
  const folders = localMembers.map(({ id }) => ({
    id,
    folder: advertise === undefined ? join(data, `node-${id}`) : data,
  }))
  for (const { folder } of folders) requireNew(folder)
  for (const { id, folder } of folders)
    await withSlowProgress(timers, `Making ${folder}`, options.json !== true, () =>
      makeFolder(folder, { clusterId, nodeId: id }, plan, () => readBackup(bytesOfFile(file), name)),
    )
  const groups = plan.groups.map(({ id, name, state }) => ({
    group: id,
    name,
    revision: state.keys.revision,
  }))
  const parts = partsOf((each) => each.restoredFrom(backup, plan.mainGroupId))
  await print(
    options.json,
    { clusterId, protocol, groups, nodes: folders, ...parts, lacks: backup.manifest.lacks },
    formatGaps(backup.manifest) +
      formatParts(parts, { onlyLacking: true }) +
      (advertise === undefined
        ? formatRestored({ clusterId, protocol, members: options.members, nodes: folders, tls })
        : `Restored ${advertise} of the new cluster ${clusterId} in ${data}.\n`),
  )
}

/** The members whose folders are made here: all of them, or the one that `--id` or `--advertise` selects. */
function membersToMake(
  members: readonly Member[],
  { id, advertise, clusterId }: Pick<RestoreOptions, 'id' | 'advertise' | 'clusterId'>,
): readonly Member[] {
  if (id === undefined && advertise === undefined) return members
  if (id !== undefined && advertise !== undefined)
    throw invalidArgument('--id', id, 'left out if you give --advertise')
  if (clusterId === undefined)
    throw new AlthingError(
      'invalid-argument',
      `${id === undefined ? '--advertise' : '--id'} needs --cluster-id: the id must be the same on every machine`,
    )
  if (advertise !== undefined) return [memberAt(members, advertise)]
  const number = wholeNumber('--id', id)
  const member = members.find((each) => each.id === number)
  if (member === undefined) throw invalidArgument('--id', number, 'the id of a member listed in --members')
  return [member]
}

/** Refuses a folder with data. All are checked before the first is made, so that none belongs to another restore. */
function requireNew(folder: string): void {
  if (!existsSync(join(folder, storeDirectory))) return
  const problem = `${folder} already has the data of a node: use another --data, or remove that folder`
  throw refusal('conflict', problem)
}
