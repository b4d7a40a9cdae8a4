package client

// FetchBudgetBytes is for the tests that start a node. They are outside the package, because a node imports it.
const FetchBudgetBytes = fetchBudgetBytes
