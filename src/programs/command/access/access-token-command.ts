import type { Command } from 'commander'
import { formatColumns } from '../../../core/base/format-table.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { durationMs } from '../../../cli/arguments.ts'
import { addOperatorCommand } from '../cluster/operate.ts'

interface ListedToken {
  readonly id: string
  readonly user: string
  readonly label: string
  readonly createdAtMs: number
  readonly expiresAtMs?: number
}

/** `althing access token …` lists, creates and revokes API tokens. */
export function registerAccessTokenCommand(access: Command): void {
  const token = access.command('token').description('manage the API tokens that clients authenticate with')
  addOperatorCommand(token, 'list', {
    about: 'show the tokens, without their secrets',
    call: 'access.token.list',
    show: (tokens: readonly ListedToken[]) =>
      formatColumns(tokens, {
        ID: 'id',
        USER: 'user',
        MADE: ({ createdAtMs }) => formatTime(createdAtMs),
        ENDS: ({ expiresAtMs }) => (expiresAtMs === undefined ? 'never' : formatTime(expiresAtMs)),
        LABEL: 'label',
      }),
  })
  addOperatorCommand(token, 'create', {
    about: 'create a token and print it once',
    takes: {
      '<user>': 'user that the token authenticates as',
      '--label <text>': 'a note on what the token is used for',
      '--valid-for <duration>': 'lifetime, such as 30d (default: until you revoke it)',
    },
    call: 'access.token.create',
    progress: 'Creating a token',
    argument: ({ user, label, validFor }) => ({ user, label, ttlMs: durationMs('--valid-for', validFor) }),
    show: (
      created: { readonly id: string; readonly token: string; readonly expiresAtMs?: number },
      { user },
    ) => {
      const end = created.expiresAtMs === undefined ? '' : `, until ${formatTime(created.expiresAtMs)}`
      return `Token ${created.id} of user ${user}${end}. It is not shown again:\n\n  export ALTHING_TOKEN=${created.token}\n`
    },
  })
  addOperatorCommand(token, 'revoke', {
    about: 'revoke a token at once, on every node',
    takes: { '<id>': "the token's id, as shown by `althing access token list`, or the token itself" },
    call: 'access.token.revoke',
    progress: 'Revoking',
    argument: ({ id }) => ({ id: idIn(id) }),
    show: (_, { id }) => `revoked token ${idIn(id)}\n`,
  })
}

/** Accepts a token in place of its id, since that is what you have when a token has leaked. */
function idIn(given: string): string {
  return /^alt_([0-9a-f]{16})_/.exec(given)?.[1] ?? given
}
