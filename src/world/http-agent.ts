// In the bundle, this agent's only request method is `request`; see `scripts/build/undici-requests.mjs`.
export { Agent } from 'undici'
