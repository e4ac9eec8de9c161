// Counter has one entity for each key, which keeps its sum in PostgreSQL:
//
//	DATABASE_URL=postgres://localhost/shop go run ./examples/counter
//	tandem exec entity:counter:visits/add --json 1
package main

import (
	"context"
	"database/sql"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
)

func main() {
	db, err := open(context.Background(), os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	cfg := cluster.FromEnv()
	cfg.Kinds = []cluster.Kind{counters(db)}
	service.Main(cfg, nil)
}

func open(ctx context.Context, url string) (*sql.DB, error) {
	db, err := sql.Open("pgx", url)
	if err == nil {
		_, err = db.ExecContext(ctx, createTable)
	}
	return db, err
}
