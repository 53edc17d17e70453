import { refusal } from '../../../core/contracts/errors.ts'
import type { OperationContext } from '../../../core/block/operation.ts'

const noNodesMessage =
  'this store keeps no traces or logs: only the nodes of an Althing cluster do. Send them to a console, and set ALTHING_OTLP to its URL for this command (docs/operations/console.md)'

/** Returns the function that queries the nodes for traces and logs, or one that rejects if the store has no nodes. */
export function asker(ask: OperationContext['ask']): NonNullable<OperationContext['ask']> {
  return ask ?? (() => Promise.reject(refusal('not-found', noNodesMessage)))
}
