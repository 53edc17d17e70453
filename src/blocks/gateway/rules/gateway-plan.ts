import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { registryName } from '../../discovery/instance-entry.ts'
import { parseRoutingOptions, type RoutingConfig, type RoutingOptions } from '../gateway-options.ts'
import type { GatewayRule } from './gateway-rule.ts'
import { RuleTable } from './rule-table.ts'
import { cookieOfService } from '../clients/sticky-cookie.ts'

/** The validated rules of a gateway: which requests go to which service, and each service's routing options. */
export interface GatewayPlan {
  readonly table: RuleTable
  readonly services: ReadonlyMap<string, RoutingConfig>
  readonly actorTypes: ReadonlySet<string>
}

/** The fields that belong to a rule itself. All its other fields are options of its service. */
const ruleFields: ReadonlySet<string> = new Set([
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

/** Validates the rules, which override the `shared` options. Throws `invalid-argument`, naming the rule. */
export function gatewayPlan(rules: readonly GatewayRule[], shared: RoutingOptions): GatewayPlan {
  const optionsByService = new Map<string, Record<string, unknown>>()
  rules.forEach((rule, i) => {
    const service = registryName(`routes[${i}].service`, rule.service)
    const options = optionsByService.get(service) ?? {}
    optionsByService.set(service, options)
    for (const [name, value] of Object.entries(rule)) {
      if (ruleFields.has(name) || value === undefined) continue
      if (name in options && JSON.stringify(options[name]) !== JSON.stringify(value))
        throw invalidArgument(
          `routes[${i}].${name}`,
          value,
          `${JSON.stringify(options[name])}, to match another rule for the service ${service}; set it in only one of them`,
        )
      options[name] = value
    }
  })
  const services = [...optionsByService].map(([service, options]) => {
    const config = configOf(service, { ...shared, ...options })
    const cookie = config.cookie && cookieOfService(config.cookie, service, optionsByService.size === 1)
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
