// The build bundles only this class and its method `request`: the whole has 850 kB.
export { Agent } from 'undici'
