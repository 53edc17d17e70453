import type { BinaryReader } from '../../../core/contracts/binary.ts'
import { keyFromBytes } from '../../topics/binary-keys.ts'
import { progressAt } from '../running/progress.ts'
import type { Shuffled } from '../running/shuffle-format.ts'
import { unpackValue } from '../state/value-codec.ts'
import type { KeyedEvent } from '../stream-event.ts'

// Reads a record that release 0.1 sent between two stages. It begins with the sender, which is below 127. The
// watermark follows, and then each event's key, time, lateness and data.
export function readFirstFormat(sender: number, reader: BinaryReader): Shuffled {
  const progress = progressAt(reader.uint())
  const events: KeyedEvent[] = []
  while (!reader.isAtEnd) {
    const key = keyFromBytes(reader.bytes())
    const timeMs = reader.uint()
    const clockMs = timeMs + reader.uint()
    events.push({ key, data: unpackValue(reader.bytes()), timeMs, clockMs, origin: key })
  }
  return { sender, progress, events }
}
