import { startGatewayServer } from '../../../src/blocks/gateway/cli/gateway-server.ts'
import { answerParent } from '../../scale/bench-process.ts'
import { timeouts } from './gateways.ts'

export interface GatewayCalls {
  /** Resolves to its address. */
  open(options: { readonly url: string }): Promise<string>
}

answerParent<GatewayCalls>({
  open: async ({ url }) => {
    const { gateway } = await startGatewayServer({
      url,
      service: 'shop',
      listen: '127.0.0.1:0',
      ...timeouts,
    })
    return gateway.address
  },
})
