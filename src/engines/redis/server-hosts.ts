import type { CheckedOptions } from './options.ts'

/** The hosts that the client dials first: a server, Sentinels or Cluster nodes. */
export function serverHostsOf({ seeds, source }: Pick<CheckedOptions, 'seeds' | 'source'>): string[] {
  const options = 'client' in source ? source.client.options : source.config
  const nodes = 'client' in source && 'startupNodes' in source.client ? source.client.startupNodes : undefined
  return [seeds ?? nodes ?? options?.['sentinels'] ?? options].flat().flatMap(hostOfNode)
}

/** ioredis takes a node as options, a URL, `HOST:PORT` or a port. */
function hostOfNode(node: unknown): string[] {
  if (typeof node === 'string') {
    const url = node.includes('//') ? node : `redis://${node}`
    const hasHost = URL.canParse(url) && !/^\d+$/.test(node)
    return hasHost ? [new URL(url).hostname.replace(/^\[(.*)\]$/, '$1')] : []
  }
  const host = (node as { readonly host?: unknown } | null | undefined)?.host
  return typeof host === 'string' ? [host] : []
}
