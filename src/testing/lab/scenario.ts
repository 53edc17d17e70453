/** Checks the lab's scenarios, and encodes them as short texts for links. All input is untrusted. */
import { oneOf } from '../../core/contracts/one-of.ts'
import { isWholeNumber, wholeNumber } from '../../core/contracts/whole-number.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { type Action, labLimits, labProtocols, type Scenario, targetRoles, traitsOf } from './lab-run.ts'

/** The fields of each action besides `type`, in their order in a link. Those with `?` may be absent. */
const layouts: Readonly<Record<Action['type'], readonly string[]>> = {
  kill: ['atMs', 'node'],
  revive: ['atMs', 'node?'],
  cut: ['atMs', 'node', 'peer?'],
  split: ['atMs', 'nodes'],
  heal: ['atMs', 'node?', 'peer?'],
  slow: ['atMs', 'node', 'delayMs', 'peer?'],
  lie: ['atMs', 'node'],
  write: ['atMs', 'node', 'value', 'copies?'],
  read: ['atMs', 'node', 'copies?'],
}
const actionTypes = Object.keys(layouts) as Action['type'][]

const ranges: Readonly<Record<string, readonly [number, number]>> = {
  atMs: [0, labLimits.durationMsMax],
  delayMs: [1, labLimits.delayMsMax],
  value: [0, labLimits.maxValue],
  copies: [1, labLimits.maxNodes],
}

const head = ['protocol', 'nodes', 'seed', 'durationMs'] as const
const maxTextLength = 100 * labLimits.maxActions

/**
 * Returns a checked copy, or throws `invalid-argument`. An action may name a node or time beyond the scenario's size
 * or duration, and is then skipped. So a reader can change the size and keep the actions.
 */
export function parseScenario(given: unknown): Scenario {
  const fields = objectOf('scenario', given)
  refuseOthers('scenario', fields, [...head, 'actions'])
  const protocol = oneOf('protocol', fields['protocol'], labProtocols)
  const { maxNodes, maxSeed, durationMsMin, durationMsMax, maxActions } = labLimits
  const { actions } = fields
  if (!Array.isArray(actions)) throw invalidArgument('actions', actions, 'a list')
  if (actions.length > maxActions)
    throw invalidArgument('the number of actions', actions.length, `at most ${maxActions}`)
  return {
    protocol,
    nodes: wholeNumber('nodes', fields['nodes'], traitsOf(protocol).nodesMin, maxNodes),
    seed: wholeNumber('seed', fields['seed'], 0, maxSeed),
    durationMs: wholeNumber('durationMs', fields['durationMs'], durationMsMin, durationMsMax),
    actions: Array.from(actions, (action, i) => parseAction(`actions[${i}]`, action)),
  }
}

/** Encodes a scenario as a text such as `raft_5_1_6000_kill.2000.leader`, which needs no escaping in a URL. */
export function encodeScenario(given: Scenario): string {
  const scenario = parseScenario(given)
  const actions = scenario.actions.map((action) => {
    const values = namesOf(action.type).map((name) => [Reflect.get(action, name)].flat().join('-'))
    return [action.type, ...values].join('.').replace(/\.+$/, '')
  })
  return [...head.map((name) => scenario[name]), ...actions].join('_')
}

/** Decodes the text of {@link encodeScenario}. Throws `invalid-argument`. */
export function decodeScenario(text: string): Scenario {
  if (text.length > maxTextLength)
    throw invalidArgument('the length of the link', text.length, `at most ${maxTextLength}`)
  const parts = text.trim().toLowerCase().split('_')
  const fields = Object.fromEntries(head.map((name, i) => [name, valueOf(parts[i])]))
  oneOf('protocol', fields['protocol'], labProtocols)
  const actions = parts.slice(head.length).map((part, i) => decodeAction(`actions[${i}]`, part))
  return parseScenario({ ...fields, actions })
}

function decodeAction(path: string, text: string): unknown {
  const [first, ...values] = text.split('.')
  const type = oneOf(`${path}.type`, first, actionTypes)
  const names = namesOf(type)
  if (values.length > names.length) throw invalidArgument(path, text, [type, ...layouts[type]].join('.'))
  const fields = names.map((name, i) => [
    name,
    name === 'nodes' ? values[i]?.split('-').map(valueOf) : valueOf(values[i]),
  ])
  return { type, ...Object.fromEntries(fields) }
}

function valueOf(text: string | undefined): string | number | undefined {
  if (text === undefined || text === '') return undefined
  return /^\d+$/.test(text) ? Number(text) : text
}

function namesOf(type: Action['type']): string[] {
  return layouts[type].map((name) => name.replace('?', ''))
}

function parseAction(path: string, given: unknown): Action {
  const fields = objectOf(path, given)
  const type = oneOf(`${path}.type`, fields['type'], actionTypes)
  refuseOthers(path, fields, ['type', ...namesOf(type)])
  const { node, peer } = fields
  if (peer !== undefined && (node === undefined || node === peer))
    throw invalidArgument(`${path}.node`, node, 'the other end of the link to its peer')
  const checked = namesOf(type)
    .filter((name) => fields[name] !== undefined || layouts[type].includes(name))
    .map((name) => [name, parseField(`${path}.${name}`, name, fields[name])])
  return { type, ...Object.fromEntries(checked) }
}

function parseField(path: string, name: string, given: unknown): unknown {
  const { maxNodes } = labLimits
  const range = ranges[name]
  if (range !== undefined) return wholeNumber(path, given, ...range)
  if (name === 'nodes') {
    if (!Array.isArray(given) || given.length === 0 || given.length > maxNodes)
      throw invalidArgument(path, given, `a list of 1 to ${maxNodes} nodes`)
    return Array.from(given, (each, i) => parseField(`${path}[${i}]`, 'node', each))
  }
  if (isWholeNumber(given, 1, maxNodes) || targetRoles.some((role) => role === given)) return given
  throw invalidArgument(path, given, `a node from 1 to ${maxNodes}, or one of ${targetRoles.join(', ')}`)
}

function objectOf(path: string, given: unknown): Readonly<Record<string, unknown>> {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw invalidArgument(path, given, 'an object')
  return given as Record<string, unknown>
}

function refuseOthers(path: string, fields: object, names: readonly string[]): void {
  for (const name of Object.keys(fields)) oneOf(`a field of ${path}`, name, names)
}
