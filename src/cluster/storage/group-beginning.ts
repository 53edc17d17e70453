import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import type { GroupProtocol } from '../../protocols/machine.ts'
import { decodeConfiguration, encodeConfiguration } from '../../protocols/raft/configuration.ts'
import type { Configuration, RestoredState } from '../../protocols/raft/types.ts'

/** What a copy is made with: its first configuration, and what the group holds. */
export interface GroupBeginning extends Configuration {
  /** Name of the model; absent: a store. */
  readonly model?: string
  /** Absent: raft. */
  readonly protocol?: GroupProtocol
}

/** What a copy goes on from. */
export interface RestoredCopy extends RestoredState {
  readonly initialConfiguration: GroupBeginning
}

/** JSON: a configuration, with model and protocol where they are named. */
export function encodeBeginning(beginning: GroupBeginning): Uint8Array {
  const configuration = encodeConfiguration(beginning)
  const { model, protocol } = beginning
  if (model === undefined && protocol === undefined) return configuration
  return bytesFromText(JSON.stringify({ ...JSON.parse(textFromBytes(configuration)), model, protocol }))
}

/** Throws `corrupt`. */
export function decodeBeginning(bytes: Uint8Array): GroupBeginning {
  const configuration = decodeConfiguration(bytes)
  const { model, protocol } = JSON.parse(textFromBytes(bytes)) as Readonly<Record<string, unknown>>
  return {
    ...configuration,
    ...(typeof model === 'string' && { model }),
    // One that this version does not know is refused when the copy is opened.
    ...(typeof protocol === 'string' && { protocol: protocol as GroupProtocol }),
  }
}
