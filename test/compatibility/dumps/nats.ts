// The streams of a JetStream, message by message. Sequence numbers are kept; the server gives new timestamps.
import assert from 'node:assert/strict'
import { jetstreamManager, type StreamConfig } from '@nats-io/jetstream'
import { MsgHdrsImpl } from '@nats-io/transport-node'
import type { NatsServers } from '../../engines/servers/nats-servers.ts'

interface Message {
  readonly subject: string
  readonly headers: Record<string, string[]>
  readonly hex: string
}

/** Messages from sequence 1 on, with `null` for a deleted one. */
export type NatsDump = readonly {
  readonly config: StreamConfig
  readonly messages: readonly (Message | null)[]
}[]

export async function dumpNats(server: NatsServers): Promise<NatsDump> {
  const connection = await server.client()
  try {
    const { streams } = await jetstreamManager(connection)
    const dump = []
    for await (const { config, state } of streams.list()) {
      const messages = []
      for (let seq = 1; seq <= state.last_seq; seq++) {
        const found = await streams.getMessage(config.name, { seq })
        messages.push(
          found && {
            subject: found.subject,
            headers: Object.fromEntries(found.header),
            hex: Buffer.from(found.data).toString('hex'),
          },
        )
      }
      dump.push({ config, messages })
    }
    return dump
  } finally {
    await connection.close()
  }
}

export async function loadNats(server: NatsServers, dump: NatsDump): Promise<void> {
  const connection = await server.client()
  try {
    const manager = await jetstreamManager(connection, { timeout: 60_000 })
    for (const { config, messages } of dump) {
      // A sealed topic takes no message.
      const { max_msg_size } = config
      await manager.streams.add({ ...config, max_msg_size: -1 })
      const filler: Message = {
        subject: String(config.subjects[0]).replaceAll(/[*>]/g, 'x'),
        headers: {},
        hex: '',
      }
      for (const [i, message] of messages.entries()) {
        const { subject, headers, hex } = message ?? filler
        // A condition may refer to a message that has been deleted since.
        const kept = Object.entries(headers).filter(([name]) => !name.startsWith('Nats-Expected-'))
        const options = { headers: MsgHdrsImpl.fromRecord(Object.fromEntries(kept)) }
        assert.equal(
          (await manager.jetstream().publish(subject, Buffer.from(hex, 'hex'), options)).seq,
          i + 1,
        )
      }
      for (const [i, message] of messages.entries())
        if (message === null) await manager.streams.deleteMessage(config.name, i + 1, false)
      if (max_msg_size > 0) await manager.streams.update(config.name, { max_msg_size })
    }
  } finally {
    await connection.close()
  }
}
