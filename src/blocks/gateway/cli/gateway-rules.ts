import { errorText } from '../../../core/base/error-text.ts'
import type { ConfigReader } from '../../config/config-types.ts'
import { type JsonSchema, jsonSchemaFrom } from '../../../core/schemas/json-schema.ts'
import { type GatewayRules, gatewayRules } from '../rules/gateway-rule-schema.ts'
import type { Althing } from '../../althing.ts'

/**
 * Watches the gateway's rules in a configuration. If that has no schema, or an older one, this stores the current
 * schema, so that invalid rules are refused when they are written.
 */
export function followRules(
  althing: Althing,
  name: string,
  localCopy: string | undefined,
): ConfigReader<GatewayRules> {
  void storeSchema(althing, name)
  return althing.config.open(name, { schema: gatewayRules, localCopy })
}

async function storeSchema({ config, world }: Althing, name: string): Promise<void> {
  try {
    const { schema, stale } = await config.get(name)
    if (stale) throw new Error('the store has no quorum')
    if (schema === undefined || lacksOptions(schema))
      await config.setSchema(name, gatewayRules, { author: 'gateway', message: 'the form of rules' })
  } catch (error) {
    world.logger.log(
      'warn',
      'could not store the schema for gateway rules; changes to them will not be validated on write',
      { config: name, error: errorText(error) },
    )
  }
}

/** Whether the stored schema is a gateway's, with fewer options than ours. Anybody else's schema is left alone. */
function lacksOptions(stored: JsonSchema): boolean {
  const current = jsonSchemaFrom(gatewayRules)
  return stored['title'] === current['title'] && optionsIn(stored) < optionsIn(current)
}

function optionsIn(schema: JsonSchema): number {
  const { properties } = schema as { readonly properties?: { readonly routes?: RuleList } }
  return Object.keys(properties?.routes?.items?.properties ?? {}).length
}

interface RuleList {
  readonly items?: { readonly properties?: object }
}
