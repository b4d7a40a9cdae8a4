// Package route lists what operators can ask of a broker by Quire's private APIs, and the permission that each route needs: the
// admin queries, the console's JSON API, backups and erasures. It also has the scatter and gather by which they ask several brokers.
// docs/reference/private-protocol.md is generated from the table.
//
//	I1  a route's handler runs only after Check has passed the route's permission
//	I2  a route that the table lacks needs Alter on the cluster
//	I3  Gather returns one answer for each target, in their order: a broker that failed is an error there, never left out
//
// Handlers and encodings are not known here. Packages admin, rest and api bind their handlers to the names of the table.
package route
