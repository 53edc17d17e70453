import type { LogRecord } from '../../../src/core/contracts/log.ts'
import { makeFrame } from '../../../src/blocks/topics/server/log/frame.ts'
import {
  decodeQuery,
  decodeReadReply,
  encodeFrames,
  encodeQuery,
  type Query,
} from '../../../src/blocks/topics/server/log/queries.ts'
import { readBatch, surveyBatch } from '../../../src/blocks/topics/model/batch.ts'
import {
  type AppendCommand,
  decodeLogCommand,
  encodeAppend,
  encodeMarker,
  encodeTrim,
} from '../../../src/blocks/topics/model/commands.ts'
import { PartitionModel } from '../../../src/blocks/topics/model/partition-model.ts'
import { codecTarget, type FuzzTarget, PropertyViolation, refusal } from '../fuzz-target.ts'

const records = [{ key: Buffer.from('k'), value: Buffer.from('value'), headers: { type: 'größe' } }, {}]
const appends = [
  encodeAppend({ records }),
  encodeAppend({ records, compression: 'gzip', original: { offset: 9, timeMs: 5 } }),
  encodeAppend({ records, producer: { id: 'p', epoch: 1, sequence: 2 }, transaction: 3 }),
]

/** What a partition reads of its clients, and they of it. */
export function partitionTargets(): FuzzTarget[] {
  const like = { area: 'wire', share: 2, maxInputBytes: 600 } as const
  const commands = [
    ...appends,
    encodeMarker({ producer: 'p', transaction: 3, outcome: 'abort' }),
    encodeTrim(0),
  ]
  const frames = appends.map((append, i) =>
    makeFrame(2 * i, 2 * i + 2, 7, (decodeLogCommand(append) as AppendCommand).batch),
  )
  return [
    { ...like, name: 'partition-command', seeds: commands, run: refusing(applyAndRead) },
    {
      ...like,
      name: 'partition-reply',
      seeds: [encodeFrames(6, 6, frames)],
      run: refusing((input) => `${Math.min(9, decodeReadReply(input, 1).records.length)} records`),
    },
    codecTarget<Query>({
      ...like,
      name: 'partition-query',
      values: [
        { type: 'read', offset: 300, bytesMax: 1, waitMs: 0 },
        { type: 'state' },
        { type: 'offsetAt', timeMs: 1e12 },
      ],
      encode: encodeQuery,
      decode: decodeQuery,
    }),
  ]
}

/** A batch that the leader lets in must stop no reader. */
function applyAndRead(input: Buffer): string {
  const command = decodeLogCommand(input)
  if (command.type === 'append') {
    const { count } = surveyBatch(command.batch)
    const read: LogRecord[] = []
    try {
      readBatch(command.batch, { offset: 0, timeMs: 0 }, 0, read)
    } catch (error) {
      throw new PropertyViolation('readable', String(error))
    }
    if (read.length !== count || read.some(({ offset }, i) => offset !== i))
      throw new PropertyViolation('offsets', `${count} records were counted, ${read.length} read`)
  }
  return `${command.type} ${new PartitionModel().apply(command).ok}`
}

function refusing(run: (input: Buffer) => string): (input: Buffer) => string {
  return (input) => {
    try {
      return run(input)
    } catch (error) {
      return refusal(error, ['corrupt'])
    }
  }
}
