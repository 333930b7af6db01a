/*
 * What store/db.h promises, whoever keeps it: RocksDB or the simulator's map.
 */
#pragma once

struct CMUnitTest;

enum { DB_CONTRACT_MORE = 9 };

/* Runs the tests, and DB_CONTRACT_MORE others at most. Returns what failed. */
int db_contract_run(const struct CMUnitTest *more);
