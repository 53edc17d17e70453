import { answerParent } from '../scale/bench-process.ts'
import { type NodeProxyName, nodeProxies } from './node-proxies.ts'

export interface ProxyRequest {
  readonly name: NodeProxyName
  readonly upstreams: readonly string[]
}

export interface ProxyCalls {
  /** Resolves with the address. */
  start(request: ProxyRequest): Promise<string>
}

answerParent<{ start: ProxyCalls['start'] }>({
  start: ({ name, upstreams }) => nodeProxies[name](upstreams),
})
