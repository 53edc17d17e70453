// The schemas that validate a gateway's routing rules.
import { z } from 'zod'
import { errorText } from '../../../core/base/error-text.ts'
import { checkedDocument } from '../../../core/block/checked-document.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { duration, gatewayPlan, serviceFields } from './gateway-plan.ts'
import type { GatewayRule } from './gateway-rule.ts'
import { priorities } from '../admission/load-shedding.ts'
import { currentNames, withCurrentRuleNames } from '../migrations/rule-names.ts'

const changes = z.record(z.string().max(256), z.string().max(4_096).nullable())

const rule = z.strictObject({
  service: z.string().min(1).max(128),
  ...z
    .object({
      name: z.string().min(1).max(128),
      host: z.string().min(1).max(253),
      path: z.string().min(1).max(1_024),
      exact: z.boolean(),
      methods: z.array(z.string().max(32)).min(1).max(32),
      ifHeaders: z.record(z.string().max(256), z.string().max(4_096)),
      stripPrefix: z.boolean(),
      setRequestHeaders: changes,
      setReplyHeaders: changes,
      replyTimeout: duration,
      actor: z.strictObject({ type: z.string().min(1), idFrom: z.string().max(256).optional() }),
      priority: z.enum(priorities),
      ...serviceFields,
    })
    .partial().shape,
})

export interface GatewayRules {
  readonly routes?: readonly GatewayRule[]
}

const maxRules = 2_000
const rulesSchema = z.object({ routes: z.array(rule).max(maxRules) })

/** Also accepts the former option names, since a configuration checks its stored rules again on each write. */
const storedRule = rule.extend(
  Object.fromEntries(
    Object.entries(currentNames).map(([former, current]) => [former, serviceFields[current].optional()]),
  ),
)

/** Throws `invalid-argument` unless the rules match the schema. */
export function checkedRules(routes: unknown): readonly GatewayRule[] {
  return checkedDocument('rules', rulesSchema, { routes }).routes as readonly GatewayRule[]
}

/** The schema of a configuration with gateway rules under `routes`, for `config.open()` or `config.setSchema()`. */
export const gatewayRules: StandardSchema<GatewayRules> = z
  .object({ routes: z.array(storedRule).max(maxRules).overwrite(withCurrentRuleNames).optional() })
  .superRefine(({ routes = [] }, context) => {
    try {
      gatewayPlan(routes as unknown as readonly GatewayRule[], {})
    } catch (error) {
      context.addIssue({ code: 'custom', path: ['routes'], message: errorText(error) })
    }
  })
  .meta({ title: 'Rules of Althing gateways' }) as unknown as StandardSchema<GatewayRules>
