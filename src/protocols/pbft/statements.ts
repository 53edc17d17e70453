import { BinaryWriter } from '../../core/contracts/binary.ts'
import type { NodeId } from '../raft/types.ts'
import { type Claim, claimFormat, type Operation, operationFormat } from './messages.ts'

/** The statements that PBFT replicas sign. Each begins with its name, so no signature can be reused for another. */
export const statements = {
  prepare: (claim: Claim) => statement('prepare', claim.view, (writer) => claimFormat.write(writer, claim)),
  suspicion: (nextView: number) => statement('suspicion', nextView),
  viewChange: (view: number, prepared: Claim) =>
    statement('view-change', view, (writer) => claimFormat.write(writer, prepared)),
  request: (operation: Operation, id: NodeId, timestamp: number) =>
    statement('request', operation.view, (writer) =>
      operationFormat.write(writer, { ...operation, client: { id, timestamp, signature: '' } }),
    ),
}

function statement(name: string, view: number, writeRest?: (writer: BinaryWriter) => void): Uint8Array {
  const writer = new BinaryWriter(96)
  writer.byteString(name)
  writer.uint(view)
  writeRest?.(writer)
  return writer.finish()
}
