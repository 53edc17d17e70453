import { parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { type NewShards, newShardsFields } from '../../core/contracts/shards.ts'

/** The parts of an `althing://` URL. */
export interface ClusterPlace {
  readonly endpoints: readonly string[]
  /** The replication group whose store to open. */
  readonly group?: string
  /** The sharded store to open instead. Its settings are checked when it is created. */
  readonly shards?: NewShards
  readonly region?: string
}

const forms =
  "'althing://HOST:PORT,HOST:PORT', 'althing://HOST:PORT/GROUP' or 'althing://HOST:PORT?shards=NAME'"

/** Parses an `althing://` URL. Throws `invalid-argument`. */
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

/** Splits a list of `host:port`. Returns `undefined` if any entry is malformed. */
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

/** A number, as in `shards=8`, means the store `default` with that many initial shards. */
function shardsFrom(shards: string, settings: Readonly<Record<string, string>>): NewShards {
  const isInteger = (text: string): boolean => /^\d+$/.test(text)
  const valueOf = (name: string, text: string): unknown => {
    if (name === 'boundaries') return text.split(',')
    return isInteger(text) && name !== 'leaderRegion' ? Number(text) : text
  }
  const given = Object.fromEntries(
    Object.entries(settings).map(([name, text]) => [name, valueOf(name, text)]),
  )
  return isInteger(shards) ? { count: Number(shards), ...given, name: 'default' } : { ...given, name: shards }
}
