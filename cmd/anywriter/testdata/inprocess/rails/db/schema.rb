ActiveRecord::Schema.define(version: 0) do
  create_table :accounts do |t|
    t.string :name, null: false, index: { unique: true }
    t.integer :balance, null: false, default: 0
  end
  create_table :branches do |t|
    t.string :name
  end
end
