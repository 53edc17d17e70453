import type { Command } from 'commander'
import { formatTable } from '../../../core/base/format-table.ts'
import type { GroupDescriptor } from '../../../cluster/groups/group-descriptor.ts'
import type { CreatedGroup } from '../../http/answers.ts'
import type { GroupView } from '../../http/cluster/group-overview.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { addOperatorCommand } from './operate.ts'

type Listed = Pick<GroupView, 'id' | 'name' | 'members' | 'isSettled'> &
  Pick<GroupDescriptor, 'leaderRegion' | 'isPinned' | 'protocol'> & { readonly inSync?: readonly number[] }
type Created = Pick<CreatedGroup, 'members' | 'isServing'>

/** `althing group …` manages replication groups. Each is a separate store, with its own log and leader. */
export function registerGroupCommand(program: Command): void {
  const group = program
    .command('group')
    .description('list, create, move and remove replication groups, each of which is a separate store')
  addOperatorCommand(group, 'list', {
    about:
      'show the groups and where their replicas are; topic:NAME:N is a partition of a topic, shard:STORE:ID a shard',
    call: 'group.list',
    show: (groups: readonly Listed[]) =>
      formatTable([
        ['ID', 'NAME', 'REPLICAS ON', 'NOTE'],
        ...groups.map((each) => [each.id, each.name, each.members.join(', '), noteOn(each)]),
      ]),
  })
  addOperatorCommand(group, 'create', {
    about: 'create a group; clients open it as althing://HOST:PORT/NAME',
    takes: {
      '<name>': 'group name: a-z, 0-9, dots and dashes',
      '--replicas <number>': ['number of replicas', '3'],
      '--protocol <name>': 'replication protocol: raft, paxos, zab, primary-backup or chain (default: raft)',
      '--min-in-sync <number>':
        'with primary-backup or chain replication, refuse writes if fewer replicas than this are in sync (default: 2)',
    },
    call: 'group.create',
    progress: 'Creating the group',
    argument: ({ name, replicas, protocol, minInSync }) => ({
      name,
      replicas: wholeNumber('--replicas', replicas),
      protocol,
      minInSync: wholeNumber('--min-in-sync', minInSync),
    }),
    show: (created: Created, { name, replicas }, url) =>
      formatCreated({ ...created, name, replicas: Number(replicas), url }),
  })
  addOperatorCommand(group, 'remove', {
    about: 'remove a group and all its data',
    takes: { '<name>': 'group name' },
    call: 'group.remove',
    progress: 'Removing the group',
    show: (_, { name }) => `removed group ${name}\n`,
  })
  registerPlacement(group)
}

function registerPlacement(group: Command): void {
  addOperatorCommand(group, 'move', {
    about: 'move the replicas of a group to other members, and pin them there',
    takes: { '<name>': 'group name', '<nodes>': 'member ids, such as 4,5,6; the first becomes the leader' },
    call: 'group.move',
    argument: ({ name, nodes }) => ({ name, nodes: nodes.split(',').map((id) => wholeNumber('nodes', id)) }),
    show: (_, { name, nodes }) =>
      `group ${name} is moving to nodes ${nodes}. To follow it, run: althing group list\n`,
  })
  addOperatorCommand(group, 'unpin', {
    about: 'unpin a moved group, so that the cluster places its replicas automatically again',
    takes: { '<name>': 'group name' },
    call: 'group.unpin',
    show: (_, { name }) => `unpinned group ${name}: the cluster now places its replicas automatically\n`,
  })
  addOperatorCommand(group, 'lead-from', {
    about: 'keep the leader of a group in one region',
    takes: { '<name>': 'group name', '[region]': 'region to keep the leader in (default: any)' },
    call: 'group.leadFrom',
    argument: ({ name, region }) => ({ name, region }),
    show: (_, { name, region }) => `group ${name} will be led from ${region ?? 'any region'}\n`,
  })
}

function noteOn({ isSettled, isPinned, leaderRegion, protocol, inSync }: Listed): string {
  const notes: string[] = []
  if (protocol !== undefined)
    notes.push(inSync === undefined ? protocol : `${protocol} (in sync: ${inSync.join(', ')})`)
  if (!isSettled) notes.push('replicas are moving')
  if (isPinned === true) notes.push('pinned')
  else if (leaderRegion !== undefined) notes.push(`led from ${leaderRegion}`)
  return notes.join(', ')
}

export function formatCreated(group: Created & { name: string; url: string; replicas: number }): string {
  const { name, url, replicas, members, isServing } = group
  const line = `group ${name} ${isServing ? 'is running' : 'is being set up'} on nodes ${String(members)}: ${url}/${name}\n`
  if (members.length >= replicas) return line
  return `${line}It has ${members.length} of ${replicas} replicas. The others follow when members join.\n`
}
