import type { Command } from 'commander'
import { prefixEnd, textFromByteString } from '../../core/base/bytes.ts'
import { formatTable } from '../../core/base/format-table.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import { keyRange, prefixKeyRange } from '../../server/http/store/key-range.ts'
import { once } from '../arguments.ts'
import { addOperatorCommand } from '../cluster/operate.ts'
import type { Typed } from '../command-form.ts'

const range = {
  '--prefix <text>': ['every key that starts with this', undefined, once],
  '--key <text>': ['only this key', undefined, once],
  '--all': 'every key',
  '--group <name>': [
    "keys of this group ('*': of every group; default: the cluster's own store)",
    undefined,
    once,
  ],
} as const

interface ListedRole {
  readonly name: string
  readonly grants: readonly (KeyRange & { readonly rights: readonly string[]; readonly group?: string })[]
}

/** `althing access role …` */
export function registerAccessRoleCommand(access: Command): void {
  const role = access.command('role').description('manage roles, which give users permissions on keys')
  addOperatorCommand(role, 'list', {
    about: 'show the roles and their permissions',
    call: 'access.role.list',
    show: (roles: readonly ListedRole[]) =>
      formatTable([
        ['ROLE', 'RIGHTS', 'KEYS', 'GROUP'],
        ['root', 'everything', 'all', '*'],
        ...roles.flatMap(({ name, grants }) =>
          grants.length === 0
            ? [[name, 'nothing', '', '']]
            : grants.map((each) => [name, each.rights.join(', '), shown(each), each.group ?? '(own)']),
        ),
      ]),
  })
  addOperatorCommand(role, 'add', {
    about: 'add a role without permissions',
    takes: { '<name>': 'the role' },
    call: 'access.role.add',
    progress: 'Adding the role',
    show: (_, { name }) =>
      `role ${name} is added. To give it rights: althing access role grant ${name} read --prefix …\n`,
  })
  addOperatorCommand(role, 'remove', {
    about: 'remove a role; its users lose its permissions',
    takes: { '<name>': 'the role' },
    call: 'access.role.remove',
    progress: 'Removing the role',
    show: (_, { name }) => `role ${name} is removed\n`,
  })
  addOperatorCommand(role, 'grant', {
    about: 'grant permissions on keys; replaces earlier permissions on exactly these keys',
    takes: {
      '<name>': 'the role',
      '<rights>': 'read, write, lease or admin, separated by commas',
      ...range,
    },
    call: 'access.role.grant',
    progress: 'Granting',
    argument: ({ name, rights, ...keys }) => ({ name, grant: { ...rangeOf(keys), rights: listed(rights) } }),
    show: (_, { name, rights, ...keys }) =>
      textLines([`role ${name} grants ${listed(rights).join(', ')} on ${shown(rangeOf(keys))}`]),
  })
  addOperatorCommand(role, 'revoke', {
    about: 'remove the permissions on exactly these keys',
    takes: { '<name>': 'the role', ...range },
    call: 'access.role.revoke',
    progress: 'Revoking',
    argument: ({ name, ...keys }) => ({ name, grant: { ...rangeOf(keys) } }),
    show: (_, { name, ...keys }) =>
      textLines([`role ${name} grants nothing on ${shown(rangeOf(keys))} any more`]),
  })
}

function listed(rights: string): readonly string[] {
  return rights.split(',').map((right) => right.trim())
}

/** Throws `invalid-argument` unless exactly one of the three ways to name keys is used. */
function rangeOf({ prefix, key, all, group }: Typed<typeof range>): KeyRange & { readonly group?: string } {
  const ways = [prefix, key, all].filter((each) => each !== undefined)
  if (ways.length !== 1)
    throw new AlthingError(
      'invalid-argument',
      `${ways.length === 0 ? 'no keys are given' : 'the keys are given twice'}: use exactly one of --prefix TEXT, --key TEXT and --all`,
    )
  // A variable without a value is no reason to give everything.
  if (prefix === '')
    throw invalidArgument('--prefix', prefix, 'the start of the keys (--all means every key)')
  return { ...(key === undefined ? prefixKeyRange(prefix ?? '') : keyRange(key)), group }
}

function shown({ key, end }: KeyRange): string {
  const first = JSON.stringify(textFromByteString(key))
  if (end === undefined) return first
  if (key === '' && end === null) return 'all'
  return end === (prefixEnd(key) ?? null) ? `${first}…` : `${first} to the end`
}
