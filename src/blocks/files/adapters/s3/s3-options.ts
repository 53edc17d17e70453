import { withoutCredentials } from '../../../../core/base/url-text.ts'
import { invalidArgument } from '../../../../core/contracts/errors.ts'

export interface S3Options {
  /** `s3://BUCKET/PREFIX`, with `endpoint`, `region` and `conditionalWrites` in its query. */
  readonly url: string
  /** Default: where the SDK finds them, such as `AWS_ACCESS_KEY_ID` or the role of the machine. */
  readonly credentials?: S3Credentials | undefined
  /** For each request that opens the bucket. */
  readonly timeoutMs?: number | undefined
}

export interface S3Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
}

export interface S3Place {
  readonly bucket: string
  /** Empty, or ends with `/`. */
  readonly prefix: string
  readonly endpoint: string | undefined
  readonly region: string | undefined
  /** `undefined`: the server is tried out. */
  readonly conditionalWrites: boolean | undefined
}

const form = "'s3://BUCKET/PREFIX?endpoint=URL&region=NAME'"
const parameters = ['endpoint', 'region', 'conditionalWrites']
/** Leaves room for keys. */
const maxPrefixBytes = 512

/** Throws `invalid-argument`. */
export function parseS3Url(url: string): S3Place {
  const [, bucket, path = '', query = ''] =
    /^s3:\/\/([A-Za-z0-9][\w.-]{1,254})(?:\/([^?#]*))?(?:\?([^#]*))?$/.exec(url) ?? []
  if (bucket === undefined)
    throw invalidArgument('url', withoutCredentials(url), `${form}, with the login in user and password`)
  const given = new URLSearchParams(query)
  for (const name of given.keys())
    if (!parameters.includes(name))
      throw invalidArgument('a parameter of the URL', name, parameters.join(', or '))
  const [endpoint, region, conditional] = parameters.map((name) => given.get(name) ?? undefined)
  if (endpoint !== undefined && !(/^https?:\/\/[^@?#]+$/.test(endpoint) && URL.canParse(endpoint)))
    throw invalidArgument(
      'endpoint',
      withoutCredentials(endpoint),
      "'https://HOST:PORT' or 'http://HOST:PORT'",
    )
  if (region !== undefined && !/^[A-Za-z0-9][A-Za-z0-9-]*$/.test(region))
    throw invalidArgument('region', region, 'a name such as eu-west-1')
  if (conditional !== undefined && conditional !== 'true' && conditional !== 'false')
    throw invalidArgument('conditionalWrites', conditional, 'true or false')
  const conditionalWrites = conditional === undefined ? undefined : conditional === 'true'
  return { bucket, prefix: prefixOf(path), endpoint, region, conditionalWrites }
}

/** Servers and proxies that take a key for a path resolve these, which can lead out of the prefix or to another blob. */
export function hasPathSteps(key: string): boolean {
  return /^\/|\/\/|(?:^|\/)\.\.?(?:\/|$)/.test(key)
}

function prefixOf(path: string): string {
  let prefix: string | undefined
  try {
    prefix = decodeURIComponent(path).replace(/(?<=[^/])$/, '/')
  } catch {
    // Refused below.
  }
  if (prefix !== undefined && !hasPathSteps(prefix) && Buffer.byteLength(prefix) <= maxPrefixBytes)
    return prefix
  throw invalidArgument(
    'the prefix',
    path,
    `percent-encoded, of at most ${maxPrefixBytes} bytes, and without '.', '..' or '//'`,
  )
}
