import type { Command } from 'commander'
import { formatColumns } from '../../../core/base/format-table.ts'
import { once } from '../../../cli/arguments.ts'
import { addOperatorCommand } from '../cluster/operate.ts'
import { newPassword } from './secret-input.ts'

interface ListedUser {
  readonly name: string
  readonly roles: readonly string[]
  readonly hasPassword: boolean
  readonly allowsCertificate: boolean
}

/** `althing access user …` manages users, their passwords and their roles. */
export function registerAccessUserCommand(access: Command): void {
  const user = access.command('user').description('manage users')
  addOperatorCommand(user, 'list', {
    about: 'show the users and their roles',
    call: 'access.user.list',
    show: (users: readonly ListedUser[]) =>
      formatColumns(users, {
        USER: 'name',
        ROLES: ({ roles }) => roles.join(', ') || '-',
        PASSWORD: ({ hasPassword }) => (hasPassword ? 'yes' : 'no'),
        CERTIFICATE: ({ allowsCertificate }) => (allowsCertificate ? 'yes' : 'no'),
      }),
  })
  addOperatorCommand(user, 'add', {
    about: 'add a user; without a password it signs in with tokens',
    takes: {
      '<name>': 'user name: letters, digits, dots, dashes, underscores and @',
      '--roles <names>': [
        "the user's roles, separated by commas; the role root has full access",
        undefined,
        once,
      ],
      '--password': 'ask for a password',
      '--password-file <file>': 'read the password from this file (-: standard input)',
      '--certificate':
        'let the user authenticate with a client certificate whose common name is the user name',
    },
    call: 'access.user.add',
    progress: 'Adding the user',
    argument: async ({ name, roles, password, passwordFile, certificate }) => ({
      name,
      roles: namesIn(roles),
      password: password === true || passwordFile !== undefined ? await newPassword(passwordFile) : undefined,
      allowsCertificate: certificate,
    }),
    show: (_, { name, password, passwordFile, certificate }) =>
      password === true || passwordFile !== undefined || certificate === true
        ? `added user ${name}\n`
        : `added user ${name}; it signs in with a token: althing access token create ${name}\n`,
  })
  registerChanges(user)
}

function registerChanges(user: Command): void {
  addOperatorCommand(user, 'remove', {
    about: 'remove a user and its tokens',
    takes: { '<name>': 'user name' },
    call: 'access.user.remove',
    progress: 'Removing the user',
    show: ({ tokens }: { readonly tokens: number }, { name }) =>
      `removed user ${name} and its ${tokens} tokens\n`,
  })
  addOperatorCommand(user, 'password', {
    about: 'set a new password, and sign out those who used the old one',
    takes: {
      '<name>': 'user name',
      '--password-file <file>':
        'read the password from this file (-: standard input; default: prompt for it)',
    },
    call: 'access.user.password',
    progress: 'Setting the password',
    argument: async ({ name, passwordFile }) => ({ name, password: await newPassword(passwordFile) }),
    show: (_, { name }) => `user ${name} has a new password. Those who used the old one are signed out\n`,
  })
  addOperatorCommand(user, 'roles', {
    about: 'set the roles of a user',
    takes: {
      '<name>': 'user name',
      '[roles]': "the user's complete list of roles, separated by commas (default: none)",
    },
    call: 'access.user.roles',
    progress: 'Setting roles',
    argument: ({ name, roles }) => ({ name, roles: namesIn(roles) }),
    show: ({ roles }: { readonly roles: readonly string[] }, { name }) =>
      `user ${name} now has ${roles.length === 0 ? 'no roles' : `the roles ${roles.join(', ')}`}\n`,
  })
}

function namesIn(text = ''): string[] {
  return text
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '')
}
