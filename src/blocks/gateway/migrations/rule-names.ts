// Up to 0.7, rules in a configuration or a file could name their limits as `attemptsMax`.

/** Today's name of each former one. */
export const currentNames = {
  attemptsMax: 'maxAttempts',
  failuresMax: 'maxFailures',
  ejectForMax: 'maxEjectFor',
  ejectShareMax: 'maxEjectShare',
  sessionsMax: 'maxSessions',
  requestsMax: 'maxRequests',
  requestsPerInstanceMax: 'maxRequestsPerInstance',
  tunnelsMax: 'maxTunnels',
  clientRequestsMax: 'maxClientRequests',
  clientTunnelsMax: 'maxClientTunnels',
} as const

/** Returns stored rules under today's names. Anything that is no list of rules is left for the schema to refuse. */
export function withCurrentRuleNames<Rules>(stored: Rules): Rules {
  return Array.isArray(stored) ? (stored.map(currentRule) as Rules) : stored
}

/** If a rule has both names, the former one was in force. */
function currentRule(stored: unknown): unknown {
  if (typeof stored !== 'object' || stored === null || Array.isArray(stored)) return stored
  const rule: Record<string, unknown> = { ...stored }
  for (const [former, current] of Object.entries(currentNames)) {
    if (rule[former] !== undefined) rule[current] = rule[former]
    delete rule[former]
  }
  return rule
}
