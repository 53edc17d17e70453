import { checkedName } from './names.ts'

/** Matches a step's key: a workflow's nonce, then the step's name, which percent-encoding can make very long. */
const stepKey = /^(?=[ -~]{1,4096}$).*[\da-f]{32}\./

/** Checks an idempotency key. Only its digest is stored, so a step's key may be longer than other names. */
export function checkedKey(field: string, key: string): string {
  return typeof key === 'string' && stepKey.test(key) ? key : checkedName(field, key)
}
