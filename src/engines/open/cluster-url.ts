import { parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { type NewShards, newShardsFields } from '../../core/contracts/shards.ts'

/** What an `althing://` URL says. */
export interface ClusterPlace {
  readonly endpoints: readonly string[]
  /** The group whose store is wanted. */
  readonly group?: string
  /** Or the sharded store; its settings are checked where it is made. */
  readonly shards?: NewShards
  readonly region?: string
}

const forms =
  "'althing://HOST:PORT,HOST:PORT', 'althing://HOST:PORT/GROUP' or 'althing://HOST:PORT?shards=NAME'"

/** Throws `invalid-argument`. */
export function parseClusterUrl(url: string): ClusterPlace {
  const [, list, group = '', query = ''] =
    /^althing:\/\/([^/?#]+)(?:\/([^/?#]*))?(?:\?([^#]*))?$/.exec(url) ?? []
  const endpoints = endpointsIn(list)
  if (endpoints === undefined) throw invalidArgument('url', url, forms)
  const { shards, region, ...settings } = parametersIn(query)
  if (shards === undefined ? Object.keys(settings).length > 0 : group !== '')
    throw invalidArgument('url', url, forms)
  return {
    endpoints,
    ...(group !== '' && { group }),
    ...(shards !== undefined && { shards: shardsFrom(shards, settings) }),
    ...(region !== undefined && { region }),
  }
}

/** `undefined` where one is not of the form `host:port`. */
export function endpointsIn(list: string | undefined): readonly string[] | undefined {
  const endpoints = list?.split(',') ?? []
  const isEndpoint = (text: string): boolean => (parseHostPort(text)?.port ?? 0) > 0
  return endpoints.length > 0 && endpoints.every(isEndpoint) ? endpoints : undefined
}

function parametersIn(query: string): Readonly<Record<string, string>> {
  const names = ['shards', 'region', ...newShardsFields]
  const found: Record<string, string> = {}
  for (const [name, value] of new URLSearchParams(query)) {
    if (!names.includes(name) || name in found)
      throw invalidArgument(
        'url',
        `?${query}`,
        `one with only these parameters, each once: ${names.join(', ')}`,
      )
    found[name] = value
  }
  return found
}

/** `shards=8` is the store `default`, which begins with eight shards. */
function shardsFrom(shards: string, settings: Readonly<Record<string, string>>): NewShards {
  const isWhole = (text: string): boolean => /^\d+$/.test(text)
  const valueOf = (name: string, text: string): unknown =>
    name === 'boundaries' ? text.split(',') : isWhole(text) && name !== 'leaderRegion' ? Number(text) : text
  const given = Object.fromEntries(
    Object.entries(settings).map(([name, text]) => [name, valueOf(name, text)]),
  )
  return isWhole(shards) ? { count: Number(shards), ...given, name: 'default' } : { ...given, name: shards }
}
