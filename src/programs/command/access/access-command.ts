import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { clientSecretOf } from '../../../world/cluster-secret.ts'
import { fileReason } from '../../../world/system-errors.ts'
import { registerAccessRoleCommand } from './access-role-command.ts'
import { registerAccessTokenCommand } from './access-token-command.ts'
import { registerAccessUserCommand } from './access-user-command.ts'
import { registerAccessAuditCommand } from './access-audit-command.ts'
import { addOperatorCommand } from '../cluster/operate.ts'
import { print } from '../../../cli/output.ts'
import { secretIn } from './secret-input.ts'

const example = `
A first set-up:

  althing access enable                               prints a token: keep it, it is shown once
  export ALTHING_TOKEN=alt_...
  althing access role add orders
  althing access role grant orders --block queues,locks
  althing access role grant orders read,write,lease --prefix orders/
  althing access user add shop --roles orders
  althing access token create shop --label "shop, production"

Commands sign in with $ALTHING_TOKEN, or with $ALTHING_USER and $ALTHING_PASSWORD.`

/** `althing access …` manages permissions, and the secrets that secure connections. */
export function registerAccessCommand(program: Command): void {
  const access = program
    .command('access')
    .description('manage users, roles, tokens and secrets, and read the audit log')
    .addHelpText('after', example)
  addOperatorCommand(access, 'status', {
    about: 'show whether access control is on',
    call: 'access.status',
    show: ({ isEnabled, users, roles, tokens }: Status) =>
      `access control is ${isEnabled ? 'on' : 'off'}: ${users} users, ${roles} roles, ${tokens} tokens\n`,
  })
  addOperatorCommand(access, 'enable', {
    about: 'enable access control, and print a token for the root user',
    call: 'access.enable',
    progress: 'Enabling access control',
    show: ({ user, token }: { readonly user: string; readonly token: string }) =>
      `Access control is on. This token of the user ${user} has full access. Keep it, since it is not shown again:\n\n` +
      `  export ALTHING_TOKEN=${token}\n`,
  })
  addOperatorCommand(access, 'disable', {
    about: 'disable access control: anyone who can reach a node gets full access',
    call: 'access.disable',
    progress: 'Disabling access control',
    show: () =>
      'Access control is off: anyone who can reach a node has full access. Users, roles and tokens are kept.\n',
  })
  registerAccessUserCommand(access)
  registerAccessRoleCommand(access)
  registerAccessTokenCommand(access)
  registerAccessAuditCommand(access)
  access
    .command('secret')
    .argument('<file>', 'a new file for the secret')
    .description('create a cluster secret, for --secret-file on every node')
    .action(newSecret)
  access
    .command('client-secret')
    .argument('<file>', 'file that contains the cluster secret')
    .description('print the client secret, which lets a client connect to the cluster but not join it')
    .option('--json', 'print JSON')
    .action(clientSecret)
}

interface Status {
  readonly isEnabled: boolean
  readonly users: number
  readonly roles: number
  readonly tokens: number
}

async function newSecret(file: string): Promise<void> {
  try {
    await writeFile(file, `${randomBytes(32).toString('base64url')}\n`, { mode: 0o600, flag: 'wx' })
  } catch (cause) {
    throw new AlthingError('conflict', `the cluster secret file could not be written: ${fileReason(cause)}`, {
      cause,
      outcome: 'none',
    })
  }
  process.stdout.write(`A new secret is in ${file}, which only you can read. Copy it to every node.\n`)
}

async function clientSecret(file: string, options: { readonly json?: boolean }): Promise<void> {
  const secret = clientSecretOf(await secretIn(file))
  await print(options.json, { secret }, `${secret}\n`)
}
