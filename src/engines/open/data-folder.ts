/** The subfolder of a node's data folder that holds its log and snapshots. */
export const storeDirectory = 'store'
