import { mode, root } from '../../site.ts'

/** The call that makes an application send its traces and logs to this console. */
export function setUpHint(): string {
  if (mode === 'node') return "await open('althing://…', { traces: true })"
  const traces = mode === 'mounted' ? 'true' : `{ to: '${location.origin}${root}' }`
  return `await open(url, { traces: ${traces}, logs: true })`
}
