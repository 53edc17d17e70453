import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { MemberKeys } from '../../../cluster/node/cluster-protocol.ts'
import { readMemberSecret, secretPrefix } from '../../node/member-secret.ts'
import { consensusProtocols } from '../../../protocols/consensus.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import type { Typed } from '../../../cli/command-form.ts'

/** The option that chooses the consensus protocol, for commands that found or restart a cluster. */
export const protocolForm = {
  '--protocol <name>': [
    'consensus protocol of a new cluster; an existing cluster keeps its protocol (default: raft)',
    undefined,
    consensusProtocols,
  ],
} as const

export const keysForm = {
  '--member-secret <file>':
    "with --protocol pbft: file with this node's secret key, made by `althing member keygen`",
  '--member-keys <list>':
    'with --protocol pbft: public keys of all members, the same on every node: 1=KEY,2=KEY,3=KEY,4=KEY',
} as const

/** Reads the signing keys of a pbft member. Throws `invalid-argument`. */
export function keysFrom({ memberSecret, memberKeys }: Typed<typeof keysForm>): MemberKeys | undefined {
  if (memberSecret === undefined && memberKeys === undefined) return undefined
  if (memberSecret === undefined || memberKeys === undefined)
    throw refusal('invalid-argument', '--member-secret and --member-keys must be given together')
  // Refused here, because a later error would print the secret.
  if (`${memberSecret}${memberKeys}`.includes(secretPrefix))
    throw refusal(
      'invalid-argument',
      'a secret was passed on the command line: --member-secret takes a file, and --member-keys public keys',
    )
  return { secret: readMemberSecret(memberSecret), publicKeys: parseKeys(memberKeys) }
}

function parseKeys(list: string): MemberKeys['publicKeys'] {
  const keys: Record<number, string> = {}
  for (const part of list.split(',')) {
    const sign = part.indexOf('=')
    if (sign < 0) throw invalidArgument('--member-keys', part, 'of the form ID=KEY')
    const id = wholeNumber('--member-keys', part.slice(0, sign))
    if (id in keys) throw refusal('invalid-argument', `--member-keys names member ${id} twice`)
    keys[id] = part.slice(sign + 1).trim()
  }
  return keys
}
