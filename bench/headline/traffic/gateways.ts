import type { Althing } from '../../../src/blocks/althing.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import type { Text } from '../headline.ts'
import type { GatewayCalls } from './our-gateway.ts'

/** Every gateway tries another worker after these times: the first for a request, the second for a WebSocket handshake. */
export const timeouts = { hedgeAfter: '1s', hangAfter: '2s' } as const

export interface RunningGateway {
  readonly address: string
  close(): Promise<void>
}

export interface GatewayKind {
  readonly name: Text
  /** Before the instances of the service `shop`. */
  open(althing: Althing, url: string): Promise<RunningGateway>
}

export const ourGateway: GatewayKind = {
  name: { en: 'Althing', zh: 'Althing' },
  open: async (_, url) => {
    const gateway = new BenchProcess<GatewayCalls>(new URL('./our-gateway.js', import.meta.url))
    const address = await gateway.ask('open', { url })
    return { address, close: async () => gateway.kill() }
  },
}
