import { invalidArgument } from '../../core/contracts/errors.ts'
import { ownOptions, type RedisOptions } from './library.ts'

type Reader = readonly [allowed: string, pattern: RegExp, read: (text: string) => unknown]

const text: Reader = ['any text', /^/, String]
const count: Reader = ['a whole number', /^\d+$/, Number]

/** `ioredis` takes any of its options from a URL's query. The engine accepts these, which describe the connection. */
const readers: Readonly<Record<string, Reader>> = {
  family: ['0, 4 or 6', /^[046]$/, Number],
  protocol: ['2 or 3', /^[23]$/, Number],
  noDelay: ['true or false', /^(true|false)$/, (value) => value === 'true'],
  // `ioredis` turns TLS on for any text, even for `false`.
  tls: ['true, or absent', /^true$/, () => true],
  db: count,
  keepAlive: count,
  username: text,
  password: text,
  connectionName: text,
  keyPrefix: text,
}
const ours = ['prefix', 'master', 'plainKeys']
const known = [...ours, ...Object.keys(readers)].join(', ')

/** The `ioredis` options in a URL's query, without those that the engine sets itself. Throws `invalid-argument`. */
export function optionsInQuery(query: URLSearchParams): RedisOptions {
  const options: Record<string, unknown> = {}
  for (const [name, value] of query) {
    if (Object.hasOwn(readers, name)) {
      const [allowed, pattern, read] = readers[name] as Reader
      if (!pattern.test(value)) throw invalidArgument(`the URL's parameter ${name}`, value, allowed)
      options[name] = read(value)
    } else if (!ours.includes(name) && !Object.hasOwn(ownOptions(0), name))
      // An unescaped password can end up here, so the name is not shown.
      throw invalidArgument('url', 'a URL with an unknown parameter', `one with only these: ${known}`)
  }
  return options
}
