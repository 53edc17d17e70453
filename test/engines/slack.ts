/**
 * Leases and timeouts of real servers run in real time. Tests multiply what an idle machine needs by this factor, so that a
 * busy one passes too. It is a constant: the same test must make the same demands in every run.
 */
export const slack = 2
