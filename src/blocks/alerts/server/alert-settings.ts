import { z } from 'zod'
import { errorText } from '../../../core/base/error-text.ts'
import { httpUrlArgument } from '../../../core/contracts/address.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { ConfigState } from '../../config/config-types.ts'
import type { ConfigService } from '../../config/config.ts'
import { type AlertRule, alertRuleForm, planRule, type RulePlan } from './alert-rule.ts'
import { readyRules } from './ready-rules.ts'

/** The name of the configuration in which operators set up alerts. */
export const alertsConfig = 'alerts'

const maxRules = 200

const baseSchema = z
  .object({
    rules: z
      .array(alertRuleForm)
      .max(maxRules)
      .describe('custom alert rules; each replaces any built-in rule with the same name'),
    off: z.array(z.string().max(64)).max(maxRules).describe('names of rules that are switched off'),
    webhook: z.string().max(1_024).describe('webhook URL that receives alert notifications'),
    secret: z.string().min(16).max(256).describe('secret for signing webhook requests'),
  })
  .partial()

/** The configuration's schema, with the checks that JSON Schema cannot express. */
export const alertSettings = baseSchema
  .superRefine(({ rules = [], webhook }, context) => {
    try {
      for (const rule of rules) planRule(rule)
      if (webhook !== undefined) httpUrlArgument('webhook', webhook)
    } catch (error) {
      context.addIssue({ code: 'custom', message: errorText(error) })
    }
  })
  .meta({ title: 'Alerts of Althing' })

export interface AlertSettings {
  readonly plans: readonly RulePlan[]
  readonly webhook: string | undefined
  /** Undefined if none is set, or if this node has no key to decrypt it. */
  readonly secret: string | undefined
  /** Why parts of the configuration are ignored. */
  readonly problems: readonly string[]
  /** Whether an operator has written the configuration. */
  readonly isSet: boolean
}

/** Reads the settings as an operator sees them, without the secret. */
export async function readAlertSettings(config: ConfigService, options: CallOptions): Promise<AlertSettings> {
  const { values, version } = await config.effective(alertsConfig, options)
  const plain = Object.entries(values).flatMap(([key, shown]) => (shown.isSecret ? [] : [[key, shown.value]]))
  return alertSettingsFrom({ values: Object.fromEntries(plain), version, sealed: [] })
}

/** Merges the configuration with the built-in rules. It never throws: invalid parts are listed in `problems`. */
export function alertSettingsFrom({
  values,
  version,
  sealed,
}: Pick<ConfigState, 'values' | 'version' | 'sealed'>): AlertSettings {
  const problems = sealed.map((key) => {
    const effect = key === 'secret' ? 'webhook requests are not signed' : 'it is not used'
    return `this node has no key to decrypt ${key}, so ${effect}`
  })
  // Validate each setting by itself, so that a mistake in one does not disable the webhook.
  const usable = Object.entries(values).filter(([key, value]) => {
    const { error } = baseSchema.safeParse({ [key]: value })
    if (error !== undefined)
      problems.push(`${key} of the configuration ${alertsConfig} is not used: ${error.issues[0]?.message}`)
    return error === undefined
  })
  const { rules = [], off = [], webhook, secret } = baseSchema.parse(Object.fromEntries(usable))
  const named = new Map<string, AlertRule>([...readyRules, ...rules].map((rule) => [rule.name, rule]))
  for (const name of off) named.delete(name)
  const plans = [...named.values()].flatMap((rule): RulePlan[] => {
    try {
      return [planRule(rule)]
    } catch (error) {
      problems.push(errorText(error))
      return []
    }
  })
  return { plans, webhook, secret, problems, isSet: version > 0 }
}
