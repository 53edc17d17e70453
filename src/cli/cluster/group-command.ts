import type { Command } from 'commander'
import { formatTable } from '../../base/format-table.ts'
import type { CreatedGroup } from '../../node/http/answers.ts'
import type { GroupView } from '../../node/http/cluster/group-overview.ts'
import { wholeNumber } from '../arguments.ts'
import { addOperatorCommand } from './operate.ts'

type Created = Pick<CreatedGroup, 'members' | 'isServing'>

/** `althing group …`: stores of their own beside the cluster's, each with its own log and leader. */
export function registerGroupCommand(program: Command): void {
  const group = program
    .command('group')
    .description('list, create and remove groups, which are separate stores')
  addOperatorCommand(group, 'list', {
    about: 'show the groups and where their copies are; topic:NAME:N is a partition of a topic',
    call: 'group.list',
    show: (groups: readonly Pick<GroupView, 'id' | 'name' | 'members' | 'isSettled'>[]) =>
      formatTable([
        ['ID', 'NAME', 'COPIES ON', 'NOTE'],
        ...groups.map(({ id, name, members, isSettled }) => [
          id,
          name,
          members.join(', '),
          isSettled ? '' : 'copies are moving',
        ]),
      ]),
  })
  addOperatorCommand(group, 'create', {
    about: 'create a group; clients open it as althing://HOST:PORT/NAME',
    takes: {
      '<name>': 'a-z, 0-9, dots, dashes',
      '--replicas <number>': ['how many members have a copy', '3'],
    },
    call: 'group.create',
    progress: 'Creating the group',
    argument: ({ name, replicas }) => ({ name, replicas: wholeNumber('--replicas', replicas) }),
    show: (created: Created, { name, replicas }, url) =>
      formatCreated({ ...created, name, replicas: Number(replicas), url }),
  })
  addOperatorCommand(group, 'remove', {
    about: 'remove a group and all its data',
    takes: { '<name>': 'the group' },
    call: 'group.remove',
    progress: 'Removing the group',
    show: (_, { name }) => `group ${name} is removed\n`,
  })
}

export function formatCreated({
  name,
  url,
  replicas,
  members,
  isServing,
}: Created & { readonly name: string; readonly url: string; readonly replicas: number }): string {
  const line = `group ${name} ${isServing ? 'serves' : 'is being set up'} on nodes ${String(members)}: ${url}/${name}\n`
  if (members.length >= replicas) return line
  return `${line}It has ${members.length} of ${replicas} copies. The others follow when members join.\n`
}
