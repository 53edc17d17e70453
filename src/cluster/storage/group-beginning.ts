import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import type { GroupProtocol } from '../../protocols/machine.ts'
import { decodeConfiguration, encodeConfiguration } from '../../protocols/raft/configuration.ts'
import type { Configuration, RestoredState } from '../../protocols/raft/types.ts'

/** The initial membership, data model and protocol of a new replica. */
export interface GroupBeginning extends Configuration {
  /** The name of the group's data model. Default: a key-value store. */
  readonly model?: string
  /** The replication protocol. Default: raft. */
  readonly protocol?: GroupProtocol
}

/** The state of a replica, as recovered from storage. */
export interface RestoredCopy extends RestoredState {
  readonly initialConfiguration: GroupBeginning
}

/** Encodes it as the JSON of a configuration, plus the model and the protocol if they are set. */
export function encodeBeginning(beginning: GroupBeginning): Uint8Array {
  const configuration = encodeConfiguration(beginning)
  const { model, protocol } = beginning
  if (model === undefined && protocol === undefined) return configuration
  return bytesFromText(JSON.stringify({ ...JSON.parse(textFromBytes(configuration)), model, protocol }))
}

/** The inverse of {@link encodeBeginning}. Throws `corrupt`. */
export function decodeBeginning(bytes: Uint8Array): GroupBeginning {
  const configuration = decodeConfiguration(bytes)
  const { model, protocol } = JSON.parse(textFromBytes(bytes)) as Readonly<Record<string, unknown>>
  return {
    ...configuration,
    ...(typeof model === 'string' && { model }),
    // An unknown protocol is refused later, when the replica is opened.
    ...(typeof protocol === 'string' && { protocol: protocol as GroupProtocol }),
  }
}
