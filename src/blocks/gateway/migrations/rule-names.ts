// Migrates gateway rules. Up to release 0.7, they could name their limits in the form `attemptsMax`.

/** The current name of each former option. */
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

/** Returns stored rules under the current names. Leaves anything but a list for the schema to refuse. */
export function withCurrentRuleNames<Rules>(stored: Rules): Rules {
  return Array.isArray(stored) ? (stored.map(currentRule) as Rules) : stored
}

/** If a rule has both names, the former one wins, as it did in 0.7. */
function currentRule(stored: unknown): unknown {
  if (typeof stored !== 'object' || stored === null || Array.isArray(stored)) return stored
  const rule: Record<string, unknown> = { ...stored }
  for (const [former, current] of Object.entries(currentNames)) {
    if (rule[former] !== undefined) rule[current] = rule[former]
    delete rule[former]
  }
  return rule
}
