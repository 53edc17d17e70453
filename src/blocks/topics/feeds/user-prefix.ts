import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkedName } from '../../../core/block/names.ts'

/** The prefix of Althing's own keys. A feed of them would trigger itself, and a sink would overwrite them. */
export const ownPrefix = '/althing/'

/** Throws `invalid-argument` unless the prefix is outside Althing's own keys. */
export function checkUserPrefix(prefix: string): void {
  if (checkedName('prefix', prefix).startsWith(ownPrefix))
    throw invalidArgument('prefix', prefix, `outside of ${ownPrefix}`)
}
