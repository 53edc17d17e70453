// The build bundles only this part of undici for applications: the whole has 850 kB.
export { Agent } from 'undici'
