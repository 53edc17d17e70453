import { randomBytes } from 'node:crypto'
import { clusterEntry } from '../cluster-entry.ts'
import { timeoutMs } from '../entry.ts'

export const entry = clusterEntry('messages of 128 KiB to one partition', '', ({ topics }) => {
  const codec = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
  const topic = topics.open<Uint8Array>('load', { partitions: 1, codec, retention: { size: '256MiB' } })
  const data = randomBytes(128 * 1024)
  return () => topic.publish(data, { timeout: timeoutMs })
})
