import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { ProxyRequest } from '../../../core/contracts/http.ts'
import { type ActorRule, actorRule } from './actor-rule.ts'
import type { FieldChanges, GatewayRule } from './gateway-rule.ts'
import { fieldText } from '../header-fields.ts'
import type { Priority } from '../admission/load-shedding.ts'
import { normalPath, pathKey, placeOf, type RequestPlace } from './request-place.ts'

/** A rule, checked and ready to be used. */
export interface Rule {
  readonly name: string
  readonly service: string
  /** Segments of the path that the instance does not get. */
  readonly cutSegments: number
  readonly requestHeaders: Readonly<Record<string, string | undefined>>
  readonly replyHeaders: Readonly<Record<string, string | undefined>>
  readonly replyTimeoutMs: number | undefined
  readonly priority: Priority | undefined
  readonly actor: ActorRule | undefined
}

/** Where a request goes. `target`: for the instance, where it is not the client's. */
export type RuleMatch =
  | { readonly kind: 'rule'; readonly rule: Rule; readonly target: string | undefined }
  | { readonly kind: 'none' | 'ambiguous' }

interface Entry {
  readonly rule: Rule
  readonly methods: ReadonlySet<string> | undefined
  readonly fields: readonly (readonly [name: string, value: string])[]
  /** Where it was given, for messages. */
  readonly field: string
}

/** Rules for one host, by the key of their path; of one path, the most specific first. */
interface PathRules {
  readonly exact: Map<string, readonly Entry[]>
  readonly prefixes: Map<string, readonly Entry[]>
  /** Of the longest prefix: no more of a path is looked at. */
  segmentsMax: number
}

const anyHost = ''

/** Finds the most specific rule for a request. It takes time for the segments of the path and the labels of the host, not for the rules. */
export class RuleTable {
  /** By host; a name that begins with a dot stands for all below it. */
  readonly #hosts = new Map<string, PathRules>()
  readonly #only: Rule | undefined

  /** Throws `invalid-argument`, also for two rules of which neither is more specific for some request. */
  constructor(rules: readonly GatewayRule[]) {
    rules.forEach((given, i) => this.#add(given, `routes[${i}]`))
    const [first] = rules
    const isForAll = rules.length === 1 && first !== undefined && fitsAll(first)
    this.#only = isForAll ? this.#hosts.get(anyHost)?.prefixes.get('')?.[0]?.rule : undefined
  }

  match(request: Pick<ProxyRequest, 'method' | 'target' | 'headers'>): RuleMatch {
    // Where there is one way only, requests go it as they are.
    if (this.#only !== undefined) return { kind: 'rule', rule: this.#only, target: undefined }
    const { host } = request.headers
    const place = placeOf(typeof host === 'string' ? host : undefined, request.target)
    if (place === undefined) return { kind: 'ambiguous' }
    for (const name of hostsFrom(place.host)) {
      const paths = this.#hosts.get(name)
      const entry = paths === undefined ? undefined : find(paths, place.key, request)
      if (entry !== undefined)
        return { kind: 'rule', rule: entry.rule, target: targetFor(entry.rule, request, place) }
    }
    return { kind: 'none' }
  }

  #add(given: GatewayRule, field: string): void {
    const host = hostKey(`${field}.host`, given.host)
    const path = rulePath(`${field}.path`, given.path ?? '/')
    const paths = this.#hosts.get(host) ?? { exact: new Map(), prefixes: new Map(), segmentsMax: 0 }
    this.#hosts.set(host, paths)
    const segments = countSegments(path)
    if (given.exact !== true) paths.segmentsMax = Math.max(paths.segmentsMax, segments)
    const table = given.exact === true ? paths.exact : paths.prefixes
    const entries: readonly Entry[] = table.get(path) ?? []
    const entry = entryOf(given, field, path)
    const rival = entries.find((each) => couldBothWin(each, entry))
    if (rival !== undefined)
      throw refusal(
        'invalid-argument',
        `${rival.field} and ${field} match the same requests for ${entry.rule.name}, and neither is more specific`,
        { field },
      )
    table.set(path, [...entries, entry].toSorted(bySpecificity))
  }
}

function find(
  paths: PathRules,
  key: string,
  request: Pick<ProxyRequest, 'method' | 'headers'>,
): Entry | undefined {
  const fits = (entry: Entry): boolean => isFor(entry, request)
  const exact = paths.exact.get(key)?.find(fits)
  if (exact !== undefined) return exact
  let end = endOfSegments(key, paths.segmentsMax)
  for (;;) {
    const found = paths.prefixes.get(key.slice(0, end))?.find(fits)
    if (found !== undefined || end <= 0) return found
    end = key.lastIndexOf('/', end - 1)
  }
}

function isFor(
  { methods, fields }: Entry,
  { method, headers }: Pick<ProxyRequest, 'method' | 'headers'>,
): boolean {
  return (methods?.has(method) ?? true) && fields.every(([name, value]) => fieldText(headers, name) === value)
}

/** From the most specific to any. */
function* hostsFrom(host: string): Generator<string> {
  if (host !== anyHost) yield host
  for (let dot = host.indexOf('.'); dot >= 0; dot = host.indexOf('.', dot + 1)) yield host.slice(dot)
  yield anyHost
}

function targetFor(
  rule: Rule,
  { target }: Pick<ProxyRequest, 'target'>,
  { path, query }: RequestPlace,
): string | undefined {
  if (target === '*') return undefined
  const rest = path.slice(endOfSegments(path, rule.cutSegments))
  const sent = `${rest.startsWith('/') ? rest : `/${rest}`}${query}`
  return sent === target ? undefined : sent
}

function countSegments(path: string): number {
  return path.split('/').length - 1
}

/** Where the first `count` segments of a path end. */
function endOfSegments(path: string, count: number): number {
  let end = 0
  for (let i = 0; i < count && end < path.length; i++) {
    const slash = path.indexOf('/', end + 1)
    end = slash < 0 ? path.length : slash
  }
  return end
}

function fitsAll({ host, path = '/', exact, methods, ifHeaders, stripPrefix }: GatewayRule): boolean {
  const isNarrow = [host, methods, ifHeaders].some((each) => each !== undefined) || exact === true
  return !isNarrow && path === '/' && stripPrefix !== true
}

/** `key`: of the path. */
function entryOf(given: GatewayRule, field: string, key: string): Entry {
  const { service, stripPrefix = false, replyTimeout, exact = false, path = '/', host = '' } = given
  const methods = given.methods?.map((method) => methodName(`${field}.methods`, method))
  const fields = Object.entries(given.ifHeaders ?? {}).map(
    ([name, value]) => [fieldName(`${field}.ifHeaders`, name), value] as const,
  )
  const name = `${methods === undefined ? '' : `${methods.join(',')} `}${host}${path}${exact ? ' exactly' : ''}`
  return {
    rule: {
      name: given.name ?? name + fields.map(([each, value]) => ` ${each}=${value}`).join(''),
      service,
      cutSegments: stripPrefix ? countSegments(key) : 0,
      requestHeaders: {
        ...(stripPrefix && key !== '' ? { 'x-forwarded-prefix': key } : {}),
        ...changesOf(`${field}.setRequestHeaders`, given.setRequestHeaders),
      },
      replyHeaders: changesOf(`${field}.setReplyHeaders`, given.setReplyHeaders),
      priority: given.priority,
      actor: given.actor && actorRule(`${field}.actor`, given.actor, countSegments(key)),
      replyTimeoutMs:
        replyTimeout === undefined ? undefined : durationArgument(`${field}.replyTimeout`, replyTimeout, 1),
    },
    methods:
      methods === undefined ? undefined : new Set(methods.includes('GET') ? [...methods, 'HEAD'] : methods),
    fields,
    field,
  }
}

function bySpecificity(a: Entry, b: Entry): number {
  const byMethod = Number(b.methods !== undefined) - Number(a.methods !== undefined)
  return byMethod === 0 ? b.fields.length - a.fields.length : byMethod
}

function couldBothWin(a: Entry, b: Entry): boolean {
  if (bySpecificity(a, b) !== 0) return false
  const sharesMethod = a.methods === undefined || [...a.methods].some((method) => b.methods?.has(method))
  const wanted = new Map(b.fields)
  return sharesMethod && a.fields.every(([name, value]) => (wanted.get(name) ?? value) === value)
}

function hostKey(field: string, host: string | undefined): string {
  if (host === undefined || host === '*') return anyHost
  const isWild = host.startsWith('*.')
  const name = isWild ? host.slice(2) : host
  const url = `http://${name}/`
  const isName = !/[\s/?#@\\%*]/.test(name) && URL.canParse(url)
  const { hostname = '', port = '' } = isName ? new URL(url) : {}
  if (hostname === '' || port !== '' || /:\d+$/.test(name.replace(/^\[.*\]/, '')))
    throw invalidArgument(field, host, 'a host without port, such as shop.example.com or *.example.com')
  return `${isWild ? '.' : ''}${hostname.replace(/\.$/, '')}`
}

/** The key of a path as a rule names it: in any letters, or encoded. */
function rulePath(field: string, path: string): string {
  const isPath = /^\/[^\s?#*]*$/.test(path)
  const normal = isPath ? normalPath(path.replace(/[^\u0000-\u007f]+/g, encodeURIComponent)) : undefined
  if (normal === undefined)
    throw invalidArgument(
      field,
      path,
      'a path that starts with /, without * and ?; it also matches all paths below it',
    )
  // Routers write a parameter so. Here it would be plain text, and fit no request.
  if (/\/[:{]/.test(path))
    throw invalidArgument(
      field,
      path,
      'a path without parameters such as :id; it also matches all paths below it',
    )
  return pathKey(normal)
}

function methodName(field: string, method: string): string {
  if (!/^[A-Za-z][A-Za-z-]*$/.test(method))
    throw invalidArgument(field, method, 'methods such as GET or POST')
  return method.toUpperCase()
}

function fieldName(field: string, name: string): string {
  if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw invalidArgument(field, name, 'names of header fields')
  return name.toLowerCase()
}

/** Fields by which the gateway and an instance keep messages apart. */
const framing =
  /^(connection|content-length|transfer-encoding|upgrade|te|trailer|keep-alive|expect|sec-websocket-.*)$/

function changesOf(field: string, changes: FieldChanges = {}): Readonly<Record<string, string | undefined>> {
  const checked = Object.entries(changes).map(([given, value]) => {
    const name = fieldName(field, given)
    if (framing.test(name))
      throw invalidArgument(field, given, 'a header that does not control message framing')
    if (value !== null && !/^[\t\x20-\x7e\x80-\xff]*$/.test(value))
      throw invalidArgument(`${field}.${name}`, value, 'text in Latin-1 without line breaks')
    return [name, value ?? undefined] as const
  })
  return Object.fromEntries(checked)
}
