import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { registryName } from '../../discovery/instance-entry.ts'
import { parseRoutingOptions, type RoutingConfig, type RoutingOptions } from '../gateway-options.ts'
import type { GatewayRule } from './gateway-rule.ts'
import { RuleTable } from './rule-table.ts'
import { cookieOfService } from '../clients/sticky-cookie.ts'

/** Rules as checked and completed: which requests go to which service, and how each service is routed. */
export interface GatewayPlan {
  readonly table: RuleTable
  readonly services: ReadonlyMap<string, RoutingConfig>
  readonly actorTypes: ReadonlySet<string>
}

/** Fields of a rule that say which requests it is for and what happens to them. All others are options of its service. */
const ownFields: ReadonlySet<string> = new Set([
  'service',
  'name',
  'host',
  'path',
  'exact',
  'methods',
  'ifHeaders',
  'stripPrefix',
  'setRequestHeaders',
  'setReplyHeaders',
  'replyTimeout',
  'priority',
  'actor',
])

/** Throws `invalid-argument`, naming the rule. `shared`: options for all services, which those of the rules go before. */
export function gatewayPlan(rules: readonly GatewayRule[], shared: RoutingOptions): GatewayPlan {
  const own = new Map<string, Record<string, unknown>>()
  rules.forEach((rule, i) => {
    const service = registryName(`routes[${i}].service`, rule.service)
    const options = own.get(service) ?? {}
    own.set(service, options)
    for (const [name, value] of Object.entries(rule)) {
      if (ownFields.has(name) || value === undefined) continue
      if (name in options && JSON.stringify(options[name]) !== JSON.stringify(value))
        throw invalidArgument(
          `routes[${i}].${name}`,
          value,
          `${JSON.stringify(options[name])}, to match another rule for the service ${service}; set it in only one of them`,
        )
      options[name] = value
    }
  })
  const services = [...own].map(([service, options]) => {
    const config = configOf(service, { ...shared, ...options })
    const cookie = config.cookie && cookieOfService(config.cookie, service, own.size === 1)
    return [service, { ...config, cookie }] as const
  })
  const actorTypes = new Set(rules.flatMap(({ actor }) => actor?.type ?? []))
  return { table: new RuleTable(rules), services: new Map(services), actorTypes }
}

function configOf(service: string, options: RoutingOptions): RoutingConfig {
  try {
    return parseRoutingOptions(options)
  } catch (error) {
    if (!isAlthingError(error, 'invalid-argument')) throw error
    throw refusal('invalid-argument', `${error.message} (for the service ${service})`, error.details)
  }
}
