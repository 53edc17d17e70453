import { Packr } from 'msgpackr'
import { AlthingError } from '../../core/contracts/errors.ts'
import { isWholeNumber } from '../../core/contracts/whole-number.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/**
 * Encodes the frames in which nodes gossip, apart from consensus. The message is opaque to the transport:
 *
 *     version 3   [3, from, to, bytes]
 */
const gossipFrameVersion = 3

/** The first bytes of a gossip frame: MessagePack's marker for an array of four, then the version. */
const framePrefix = [0x94, gossipFrameVersion]

const packr = new Packr({ useRecords: false, int64AsType: 'number' })

export interface GossipFrame {
  readonly from: NodeId
  readonly to: NodeId
  readonly message: Uint8Array
}

export function encodeGossipFrame({ from, to, message }: GossipFrame): Uint8Array {
  return packr.pack([gossipFrameVersion, from, to, message])
}

/** Checks only the first bytes. {@link decodeGossipFrame} checks the rest. */
export function isGossipFrame(bytes: Uint8Array): boolean {
  return bytes[0] === framePrefix[0] && bytes[1] === framePrefix[1]
}

/** Throws `corrupt` for a malformed frame. */
export function decodeGossipFrame(bytes: Uint8Array): GossipFrame {
  try {
    const [version, from, to, message]: unknown[] = packr.unpack(bytes)
    if (
      version !== gossipFrameVersion ||
      !isWholeNumber(from) ||
      !isWholeNumber(to) ||
      !(message instanceof Uint8Array)
    )
      throw new Error('the gossip frame has an unexpected structure')
    return { from, to, message }
  } catch (cause) {
    throw new AlthingError('corrupt', 'received a malformed gossip message from another node', { cause })
  }
}
