import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkedName } from '../../../core/block/names.ts'

/** The blocks' own keys. A feed of them would feed on itself, and a sink would overwrite them. */
export const ownPrefix = '/althing/'

/** Throws `invalid-argument`. */
export function checkUserPrefix(prefix: string): void {
  if (checkedName('prefix', prefix).startsWith(ownPrefix))
    throw invalidArgument('prefix', prefix, `outside of ${ownPrefix}`)
}
